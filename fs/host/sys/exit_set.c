#include "fs/host/sys/exit_set.h"

#include "raftstore/base/proc.h"

#include <fcntl.h>
#include <sys/epoll.h>
#include <unistd.h>

bool exit_set_add(struct exit_set *s, struct exit_member *m)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = m};
    struct process_entry *entry;
    unsigned share = process_descriptor_limit() / PROCESS_CACHE_DIVISOR;
    if (s->n + PROCESS_CACHE_MAX + PROC_STATUS_FILES_MAX >= share ||
        process_entry_get(s->processes, m->id, &entry) < 0)
        return false;
    /* A process watch closes the entry's descriptor at the exit, which would hide the event. */
    m->fd = fcntl(process_entry_pidfd(entry), F_DUPFD_CLOEXEC, 0);
    process_entry_unref(entry);
    if (m->fd < 0)
        return false;
    if (s->n++ == 0)
        s->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    LIST_INSERT_HEAD(&s->members, m, link);
    if (epoll_ctl(s->epoll_fd, EPOLL_CTL_ADD, m->fd, &event) == 0)
        return true;
    exit_set_remove(s, m);
    return false;
}

void exit_set_remove(struct exit_set *s, struct exit_member *m)
{
    /* close(2) alone leaves the event registered while the process cache has the same pidfd. */
    (void)epoll_ctl(s->epoll_fd, EPOLL_CTL_DEL, m->fd, NULL);
    (void)close(m->fd);
    LIST_REMOVE(m, link);
    if (--s->n == 0 && s->epoll_fd >= 0)
        (void)close(s->epoll_fd);
}

struct exit_member *exit_set_find(const struct exit_set *s)
{
    struct epoll_event event;
    int n = s->n > 0 ? epoll_wait(s->epoll_fd, &event, 1, 0) : 0;
    return n > 0 ? event.data.ptr : n < 0 ? LIST_FIRST(&s->members) : NULL;
}
