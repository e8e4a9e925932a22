/* Formats and parses the owner string of a mount's leases: "HOST/BOOT/PID.START/NONCE-REQUEST".
 *
 * The string is unique in the cluster, because each mount draws a random nonce and the kernel never
 * reuses a request ID within a mount.  A request that a restarted daemon replays therefore has the
 * same owner.  The string shows users which process holds a lock, and lets a new mount recognize
 * the holds of processes on its own host. */
#ifndef HOLDFAST_FS_STATE_CORE_OWNER_ID_H
#define HOLDFAST_FS_STATE_CORE_OWNER_ID_H

#include "fs/host/sys/process.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/bytes.h"

#include <stdint.h>

#define OWNER_HOST_BYTES_MAX 64u
#define OWNER_BOOT_BYTES     8u /* Prefix of the kernel's boot ID; hashed in a container. */

/* The parts that all owner strings of one mount share. */
struct owner_namer {
    char host[OWNER_HOST_BYTES_MAX + 1]; /* No slashes. */
    char boot[OWNER_BOOT_BYTES + 1];     /* Identifies this boot of the host. */
    uint32_t nonce;                      /* Random; chosen at mount time. */
};

/* Initialize `n` with the host name, this machine's boot ID and a random nonce.
 *
 * @host: truncated to OWNER_HOST_BYTES_MAX; slashes become underscores. */
void owner_namer_init(struct owner_namer *n, const char *host);

/* Append the owner string for a new hold of `process`, which is {0, 0} if unknown.
 *
 * @request: ID of the FUSE request that acquires the hold. */
void owner_format(const struct owner_namer *n,
                  struct process_id process,
                  uint64_t request,
                  struct buf *out);

/* Append "@NAME" to an owner string if its process runs in a container.  The name is only displayed.
 * Unusual characters are replaced, and a name that does not fit loses its middle. */
void owner_add_container(struct buf *owner, const char *name);

/* Return whether an owner string comes from any mount of this host and boot.
 *
 * @ret_process: receives the process if the result is true. */
bool owner_parse(const struct owner_namer *n, struct bytes text, struct process_id *ret_process);

/* Return whether an owner string comes from this mount. */
bool owner_is_of(const struct owner_namer *n, struct bytes text);

#endif
