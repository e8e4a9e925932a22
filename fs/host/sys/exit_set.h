/* Tells which of many processes have exited, with one system call.
 *
 * Unlike the events of process_watch.h, the result is current at the time of the call.  Each member
 * costs a descriptor, out of the eighth of the limit that the process cache and the kept `status`
 * files do not use up. */
#ifndef HOLDFAST_FS_HOST_SYS_EXIT_SET_H
#define HOLDFAST_FS_HOST_SYS_EXIT_SET_H

#include "fs/host/sys/process.h"

#include <bsd/sys/queue.h>

struct exit_member {
    struct process_id id;
    int fd;
    LIST_ENTRY(exit_member) link;
};

/* Zero all fields but `processes`.  An empty set owns no descriptor. */
struct exit_set {
    struct process_table *processes;
    LIST_HEAD(, exit_member) members;
    unsigned n;
    int epoll_fd;
};

/* Add the process `m->id`.  Return: false if it cannot be watched. */
bool exit_set_add(struct exit_set *s, struct exit_member *m);
void exit_set_remove(struct exit_set *s, struct exit_member *m);

/* Return a member that may have exited, or NULL if all are running. */
struct exit_member *exit_set_find(const struct exit_set *s);

#endif
