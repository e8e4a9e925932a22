/* Releases holds of the mount's session that no local lock owner has.
 *
 * A daemon leaves such a hold if it dies just before sending the release, or misses the event of a
 * rename that has overtaken the release. A non-blocking request would clear the hold through a
 * holder probe (holder_probe_respond()), but a blocking request would wait until unmount. */
#ifndef HOLDFAST_FS_FLOCK_STALE_HOLD_H
#define HOLDFAST_FS_FLOCK_STALE_HOLD_H

#include "fs/core/fs.h"

/* Release each hold of the mount's session that no local lock owner has.
 *
 * @reply: the session's holds, as queried by revalidate_session(). */
void stale_holds_release(struct fs *fs, const Hf__QueryReply *reply);

#endif
