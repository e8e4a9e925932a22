/* The mount's door for programs of this host that speak the cluster's protocol, as `holdfast` does.
 *
 *     program --unix socket, in the clear--> mount --TCP, TLS as the mount has it--> a node
 *
 * A program connects as it would to a node.  Its hello names a node by its address (or none: any) and
 * has the mount's key.  The mount opens a connection of its own for it and passes frames on, both
 * ways: nothing is answered from memory, and nothing is sent twice.  So what the client library counts
 * its deadlines from, the moment at which it sent a request, is as true as without the mount.
 *
 * Who may.  Socket and key are attributes of the mount's directories: who can read one of them can use
 * the mount, and nobody else knows the key.  Without allow_other only the user who mounted is let in.
 * Root and that user may do what the mount itself may.  So may everybody where the nodes ask nobody who
 * he is: a refusal would keep him from nothing.  All others may do what the file system would let them do (permissions.h); who they are is told by the kernel, and put into what they send.
 *
 * Bounds: connections in all and of each user, frames (wire/frame.h), what waits for a slow reader,
 * the time until a connection must have said who it is.  All on the loop's thread. */
#ifndef HOLDFAST_FS_PROXY_PROXY_H
#define HOLDFAST_FS_PROXY_PROXY_H

#include "fs/core/fs.h"

struct relay;

struct relay_config {
    int listen_fd;           /* The supervisor's socket (socket_dir.h); the relay closes it. */
    const char *path;        /* Of that socket; outlives the relay. */
    const char *host;        /* The host that the mount represents; outlives the relay. */
    struct tls_context *tls; /* For connections to nodes; NULL: plaintext. */
    void (*on_session)(void *arg); /* relay_shortest_ttl_ms() may have decreased. */
    void *arg;
};

/* Accept connections, and set fs->socket and fs->socket_key.  A failure is logged, and the mount
 * continues without the socket.
 *
 * Return: the relay, for relay_close() and relay_free(). */
struct relay *relay_open(struct fs *fs, const struct relay_config *config);

/* Return: the shortest session TTL among the connected clients; 0 if none has a session. */
uint64_t relay_shortest_ttl_ms(const struct relay *r);

/* New connections to nodes use these certificates from now on.  NULL is accepted for `r`. */
void relay_set_tls(struct relay *r, struct tls_context *tls);

/* Close all connections, before the client is closed.  NULL is accepted. */
void relay_close(struct relay *r);

/* When the loop has ended, and the client is gone.  NULL is accepted. */
void relay_free(struct relay *r);

#endif
