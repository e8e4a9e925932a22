/* Between a mount's daemon and its keeper (supervisor.h): what the one tells the other. */
#ifndef HOLDFAST_FS_SUPERVISOR_DAEMON_LINK_H
#define HOLDFAST_FS_SUPERVISOR_DAEMON_LINK_H

#include <stdbool.h>
#include <stdint.h>

#define KEEPER_TEXT_BYTES 2048u

enum keeper_message_type {
    KEEPER_MOUNTED = 1, /* With the descriptor of /dev/fuse. */
    KEEPER_READY, /* `number`: 1: the mount is usable, and `text` may be a warning; 0: there is none, since `text`. */
    KEEPER_OVER,      /* The mount ends: start no further daemon. */
    KEEPER_HEARTBEAT, /* `number`: the timeout in milliseconds (watchdog.h). */
};

struct keeper_message {
    uint32_t type;
    uint32_t has_text;
    uint64_t number;
    uint64_t deadline_boot_ns;    /* Of a heartbeat. */
    char text[KEEPER_TEXT_BYTES]; /* Terminated; sent as far as it is used. */
};

/* The daemon's end. */
struct keeper_link {
    int fd;             /* A socket; its end of file tells the keeper that we have died. */
    int stat_fd;        /* keeper_link_stat() */
    uint64_t event_ms;  /* keeper_link_follow(): when it was called last, */
    uint64_t looked_ms; /* and when it looked. */
};

/* Both stay open as long as the process lives.  @stat_fd: from keeper_link_stat(), in the keeper. */
void keeper_link_open(struct keeper_link *l, int fd, int stat_fd);

void keeper_link_mounted(struct keeper_link *l, int fuse_fd);
void keeper_link_ready(struct keeper_link *l, bool mounted, const char *sentence);
void keeper_link_over(struct keeper_link *l);

/* Never blocks: the heartbeat is dropped if a stopped supervisor has let the socket fill up. */
void keeper_link_heartbeat(struct keeper_link *l, uint64_t timeout_ms, uint64_t deadline_boot_ns);

/* Whoever stops the keeper (SIGSTOP) means the mount: before an event is dealt with, wait until the keeper goes on.  It is
 * looked at when nothing has happened for a moment, and now and then.
 *
 * @now_ms: of the loop; it is another time when this returns true. */
bool keeper_link_follow(struct keeper_link *l, uint64_t now_ms);

/* The keeper's side. */

/* Return: a descriptor that tells a daemon how we are; -1: there is none.  It is not found by our number, which may be
 * somebody else's in the /proc that a container has. */
int keeper_link_stat(void);

/* @ret_fd: of KEEPER_MOUNTED, the caller's; else -1.
 * Return: 1; 0: end of file; -EAGAIN; other negative errno. */
int keeper_link_receive(int fd, struct keeper_message *ret, int *ret_fd);

#endif
