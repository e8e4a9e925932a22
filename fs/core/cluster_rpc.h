/* What the mount asks the cluster: commands, sent again if the session ended under them, and what
 * stands at a path. */
#ifndef HOLDFAST_FS_CORE_CLUSTER_RPC_H
#define HOLDFAST_FS_CORE_CLUSTER_RPC_H

#include "fs/core/fs.h"
#include "fs/core/target.h"

struct cluster_command;
struct fuse_request;

/* Send.  `cb` comes exactly once, with the last answer.
 *
 * @command: copied.
 * @ret_command: for cluster_command_cancel() until `cb` comes; may be NULL.
 * Return: 0; positive errno when nothing was sent (`cb` does not come). */
int cluster_command(struct fs *fs,
                    const Hf__Command *command,
                    uint64_t timeout_ms,
                    client_result_cb cb,
                    void *arg,
                    struct cluster_command **ret_command);

/* Try to stop it; `cb` still comes. */
void cluster_command_cancel(struct cluster_command *c);

/* Give back exactly this hold; nobody waits for the answer.  Repeated until it is answered. */
void cluster_release(struct fs *fs, const char *path, uint64_t token);

/* The same for a lease whose file is to stay. */
void cluster_leave(struct fs *fs, const char *path, uint64_t token);

/* What stands at a path: a linearizable read for a FUSE request; `cb` gets what client_query() gives, with reply->query->nodes[0] present on status 0.
 *
 * Return: 0; positive errno when it could not even be asked (`cb` does not come). */
int cluster_show(const struct fuse_request *request,
                 const struct target *target,
                 client_reply_cb cb,
                 void *arg);

/* The same with the text of a small file. */
int cluster_show_text(const struct fuse_request *request,
                      const struct target *target,
                      client_reply_cb cb,
                      void *arg);

/* Is this event about a small file?  And was it this mount that made, changed or removed it? */
bool cluster_event_is_of_file(const Hf__Event *event);
bool cluster_did_to_file(const struct fs *fs, const Hf__Event *event);

/* The node of a reply.
 *
 * @ret_error: positive errno when there is none.
 * Return: NULL on error. */
const Hf__Node *cluster_shown_node(const struct client_reply *reply, int *ret_error);

#endif
