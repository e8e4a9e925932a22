/* Stores the text of a lease as the contents of its file, on a mount that knows commands.
 *
 * Text is normally the lease's note, and the mount keeps its exact bytes in a draft
 * (write_draft.h). Until the lease is pinned, the cluster gets those bytes in these cases:
 *
 * | case                                            | the lease                       |
 * |-------------------------------------------------|---------------------------------|
 * | a write to a lock file (fs/state/inode/name_kind.h)   | stays                           |
 * | any other write that is too long for a note     | becomes a small file            |
 * | before a link, a rename or a lock request       | stays, until that call decides  |
 * | the last close after a lock file's truncation   | stays                           |
 *
 * A lock file has a draft only between a truncation and the next text or close.  `echo renew >FILE`
 * therefore keeps the text as the note. */
#ifndef HOLDFAST_FS_CALLS_COMMAND_LEASE_TEXT_H
#define HOLDFAST_FS_CALLS_COMMAND_LEASE_TEXT_H

#include "fs/locks/file/handle.h"
#include "fs/state/fuse/fuse_request.h"

/* Receives the request again, with 0 or a positive errno.  If the callback does not reply to `r` or
 * hand it over, `error` is the reply. */
typedef void (*lease_text_cb)(struct fuse_request *r, int error, void *arg);

/* Send the lease's later text to its file, and renew the lease while its holder lives. */
void lease_text_make_lock_file(struct lease *lease);

/* Record that another name has given the lease its file, or now shares it, so that the lease's next
 * text does not replace that file with an outdated draft.  An unpinned lease then stores its
 * text. */
void lease_text_share(struct lease *lease);

/* Return true if an owner's text for the lease, which may be NULL, can still be contents. */
bool lease_text_is_possible(const struct lease *lease);

/* Return true if the file of the lease, which may be NULL, lacks a write or truncation. */
bool lease_text_is_pending(const struct lease *lease);

/* Handle a WRITE to the lease's file, which may turn the lease into a small file.
 * @offset: -1 appends. */
void lease_text_write(fuse_req_t req,
                      struct handle *h,
                      struct lease *lease,
                      struct bytes data,
                      int64_t offset,
                      lease_text_cb cb,
                      void *arg);

/* Store the pending text of a lease.  @cb: may be NULL. */
void lease_text_store(fuse_req_t req, struct lease *lease, lease_text_cb cb, void *arg);

/* Handle a FLUSH by applying a lock file's truncation, if the caller has closed its last
 * descriptor.
 * Return: false if there is nothing to do; the caller must reply. */
bool lease_text_flush(fuse_req_t req, const struct handle *h);

#endif
