/* The mount's listening socket and the directory that contains it.
 *
 * The supervisor owns both, so a client that connects while the daemon restarts waits in the listen
 * backlog.  A lock on the directory marks it as in use.  The next mount on the same mount point
 * reuses a directory that is not locked. */
#ifndef HOLDFAST_FS_CALLS_PROXY_SOCKET_DIR_H
#define HOLDFAST_FS_CALLS_PROXY_SOCKET_DIR_H

/* The listen(2) backlog. It is large because all clients reconnect at the same time after a daemon
 * restart. */
#define PROXY_BACKLOG 4096

struct socket_dir {
    char *directory; /* Path of the socket's directory, or NULL. Owned. */
    char *socket;    /* Owned: the socket's path. */
    int lock_fd;     /* Descriptor that holds the lock on the directory, or -1. */
    int listen_fd;   /* The listening socket, or -1. */
};

/* Lock a directory and listen in it: below /run/holdfast for root, and below
 * $XDG_RUNTIME_DIR/holdfast or the state directory for other users.
 *
 * If p->listen_fd is a socket that clients can still reach, it is kept together with its backlog.
 * Otherwise it is closed.
 *
 * @mount: the absolute mount point.
 * @allow_other: all users may connect, and not only the current one.
 * @ret_message: set on failure; the caller frees it.
 * Return: 0 or a negative errno. */
int socket_dir_acquire(struct socket_dir *p,
                       const char *mount,
                       bool allow_other,
                       char **ret_message);

/* Unlock the directory so that the program that takes over the mount can lock it.  The socket stays
 * open. */
void socket_dir_unlock(struct socket_dir *p);

/* Close the socket.  If the directory is still locked, remove it. */
void socket_dir_release(struct socket_dir *p);

#endif
