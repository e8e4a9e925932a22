/* A proxy through which local clients of the cluster protocol, such as the CLI, use the mount's
 * connection settings and credentials.
 *
 *     client --Unix socket, plaintext--> mount --TCP, with the mount's TLS settings--> node
 *
 * A client connects as it would to a node. Its hello contains the mount's key and, optionally, the
 * address of a node. The proxy gives each client its own node connection (see spare.c), and forwards frames
 * in both directions. It never responds from a cache and never resends, so the client's deadlines,
 * which count from the time of sending, remain valid.
 *
 * Access: the socket's path and key are extended attributes of the mount's directories, so only
 * users of the mount know the key. Without allow_other, only the mounting user is admitted. Root
 * and that user have all of the mount's rights. So do all users if the nodes do not authenticate
 * clients, because they could connect directly. Other users may do what the file system would allow
 * (permissions.h); the proxy gets their identity from the kernel and writes it into their commands.
 *
 * The proxy limits connections (in total and per user), frame sizes (wire/frame.h), the backlog of
 * a slow client, and the handshake time. It runs on the event loop's thread. */
#ifndef HOLDFAST_FS_CALLS_PROXY_PROXY_H
#define HOLDFAST_FS_CALLS_PROXY_PROXY_H

#include "fs/host/sys/crash_context.h"
#include "fs/state/core/fs.h"

struct proxy;

struct proxy_config {
    /* The listening socket, inherited from the supervisor (socket_dir.h). The proxy closes it. */
    int listen_fd;
    const char *path; /* The socket's path; must outlive the proxy. */
    /* The host name that the mount reports to the cluster; must outlive the proxy. */
    const char *host;
    struct tls_context *tls;     /* For connections to nodes; NULL: plaintext. */
    struct active_request fatal; /* The request that the previous daemon died in. */
    /* Called when the result of proxy_shortest_ttl_ms() may have decreased. */
    void (*on_session)(void *arg);
    void *arg;
};

/* Take over the mount's socket, and set fs->socket and fs->socket_key. A failure is logged, and the
 * mount continues without the socket.
 *
 * Return: the proxy, for proxy_close() and proxy_free(). */
struct proxy *proxy_open(struct fs *fs, const struct proxy_config *config);

/* Start accepting local clients, and serve those that had a session with the previous daemon.  The
 * others wait for proxy_serve_all().  If a client's request crashed that daemon, its user is refused
 * until shortly after that, so that a repeated request cannot keep all other users out.  Both ignore NULL. */
void proxy_listen(struct proxy *r);
void proxy_serve_all(struct proxy *r);

/* Send the pending output, and return the number of connected clients that have a session.
 * NULL has none. */
unsigned proxy_flush(struct proxy *r);

/* Return: the shortest session TTL among the connected clients; 0 if none has a session. */
uint64_t proxy_shortest_ttl_ms(const struct proxy *r);

/* Call `visit` for the process of each client that has a session, such as `holdfast run`.
 * Return: true if there is such a client.  NULL has none. */
bool proxy_each_session(const struct proxy *r,
                        void (*visit)(void *arg, uint32_t pid, uint32_t uid),
                        void *arg);

/* Use these certificates for new connections to nodes.  Does nothing if `r` is NULL. */
void proxy_set_tls(struct proxy *r, struct tls_context *tls);

/* Close all connections. Call this before closing the mount's client. NULL is ignored. */
void proxy_close(struct proxy *r);

/* Free the proxy after the event loop has ended and the mount's client is closed. NULL is ignored.
 */
void proxy_free(struct proxy *r);

#endif
