#include "fs/host/sys/blocked_threads.h"

#include "fs/host/sys/locked_proc.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/process_tree.h"

#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uthash.h>

#define FEW_THREADS 256u /* The caller can remember this many sleeping threads of one holder. */
#define LIST_BATCH  16u  /* Listing this many threads costs about as much as examining one. */

struct excluded_thread {
    pid_t thread;
    UT_hash_handle hh;
};

struct blocked_search {
    void (*visit)(void *arg, pid_t thread, bool awaits_reply);
    struct id_list processes; /* Stack of processes to list. */
    uint32_t process;         /* The process that was listed last. */
    DIR *listing;             /* Its threads, until all are in `threads`. */
    /* Stack of threads to examine.  The main thread comes last, because it adopts the children of
     * threads that exit meanwhile. */
    struct id_list threads;
    size_t n_listed;
    struct excluded_thread *excluded; /* uthash */
    bool is_resumed;
};

static bool is_in_request(pid_t thread, unsigned *budget)
{
    char text[256];
    /* A thread in exec(2) may be waiting for its FLUSH.  The delay makes this step the turn's last. */
    if (locked_proc_read((uint32_t)thread, "wchan", text, sizeof text) == -EWOULDBLOCK) {
        *budget = 1;
        return true;
    }
    /* A compiler may inline the function that waits into one of its callers. */
    return strstr(text, "request_wait_answer") != NULL ||
           (strstr(text, "fuse_") != NULL && strstr(text, "request") != NULL);
}

bool blocked_threads_has_unread(int fuse_fd)
{
    return fuse_fd < 0 || poll(&(struct pollfd){fuse_fd, POLLIN, 0}, 1, 0) != 0;
}

struct blocked_search *blocked_search_new(uint32_t holder,
                                          void (*visit)(void *arg, pid_t thread, bool awaits_reply))
{
    struct blocked_search *s = xcalloc(1, sizeof *s);
    s->visit = visit;
    id_list_add(&s->processes, holder);
    return s;
}

void blocked_search_free(struct blocked_search *s)
{
    if (s == NULL)
        return;
    struct excluded_thread *e = s->excluded;
    HASH_CLEAR(hh, s->excluded);
    while (e != NULL) {
        struct excluded_thread *next = e->hh.next;
        free(e);
        e = next;
    }
    if (s->listing != NULL)
        (void)closedir(s->listing);
    free(s->processes.ids);
    free(s->threads.ids);
    free(s);
}

static bool is_excluded(const struct blocked_search *s, pid_t thread)
{
    const struct excluded_thread *e;
    HASH_FIND(hh, s->excluded, &thread, sizeof thread, e);
    return e != NULL;
}

bool blocked_search_exclude(struct blocked_search *s, pid_t thread)
{
    if (is_excluded(s, thread))
        return false;
    struct excluded_thread *e = xcalloc(1, sizeof *e);
    e->thread = thread;
    HASH_ADD(hh, s->excluded, thread, sizeof e->thread, e);
    return true;
}

static void open_process(struct blocked_search *s)
{
    char path[64];
    s->process = s->processes.ids[--s->processes.n];
    (void)snprintf(path, sizeof path, "/proc/%u/task", s->process);
    s->listing = opendir(path);
}

static void list_threads(struct blocked_search *s)
{
    for (unsigned i = 0; i < LIST_BATCH; i++) {
        const struct dirent *e = readdir(s->listing);
        if (e == NULL) {
            (void)closedir(s->listing);
            s->listing = NULL;
            s->n_listed += s->threads.n;
            return;
        }
        if (e->d_name[0] != '.')
            id_list_add(&s->threads, (uint32_t)strtoul(e->d_name, NULL, 10));
    }
}

static void examine_thread(struct blocked_search *s, int fuse_fd, unsigned *budget, void *arg)
{
    uint32_t id = s->threads.ids[--s->threads.n];
    pid_t thread = (pid_t)id;
    process_list_children(id, id == s->process ? 1 : 0, &s->processes);
    if (is_excluded(s, thread))
        return;
    /* Some kernels do not show where a thread sleeps.  The unread requests will identify their
     * threads, so any sleeping thread can be a candidate. */
    bool takes_all = fuse_fd >= 0 && s->n_listed <= FEW_THREADS;
    char state = process_state(id);
    if (state == 'D' || (state == 'R' && s->is_resumed))
        s->visit(arg, thread, false);
    else if (state == 'S' && blocked_threads_has_unread(fuse_fd) &&
             (takes_all || is_in_request(thread, budget)))
        s->visit(arg, thread, true);
}

bool blocked_search_step(struct blocked_search *s, int fuse_fd, unsigned *budget, void *arg)
{
    for (; s->listing != NULL || s->threads.n > 0 || s->processes.n > 0; --*budget) {
        if (*budget == 0) {
            s->is_resumed = true;
            return false;
        }
        if (s->listing != NULL)
            list_threads(s);
        else if (s->threads.n > 0)
            examine_thread(s, fuse_fd, budget, arg);
        else
            open_process(s);
    }
    return true;
}
