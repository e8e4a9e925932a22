/* The pollers and the inotify watchers of a mount. */
#ifndef HOLDFAST_FS_REPORT_WATCH_STATE_H
#define HOLDFAST_FS_REPORT_WATCH_STATE_H

#include <bsd/sys/queue.h>

struct watch_state {
    LIST_HEAD(, poller) pollers;           /* One for each open file that was polled. */
    TAILQ_HEAD(, poller) poll_queue;       /* Pollers that wait to query their lock. */
    unsigned n_poll_queries;               /* Such queries in flight. */
    struct inotify_state *inotify_state;   /* Decides which inotify events to generate. */
    struct inotify_thread *inotify_thread; /* Thread that generates the inotify events. */
    unsigned n_inodes_lowest;              /* See fs/report/watch/unused_names.h. */
};

#endif
