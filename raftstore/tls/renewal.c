#include "raftstore/tls/renewal.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#define WAITS   30u /* Polls to skip before a failed certificate reload is retried: 1 minute. */
#define N_NAMES 4u
#define N_FILES 2u

static const char *const names[N_NAMES] = {"ca.crt", "ca.crl", "tls.crt", "tls.key"};

/* One check of the certificate files, run on a worker thread. It can outlive the struct renewal
 * that started it, so it has its own copies of the paths. */
struct renewal_poll {
    uv_work_t work;
    struct renewal *owner; /* NULL after renewal_deinit(). */
    char *paths[N_NAMES + N_FILES];
    unsigned n_paths;
    uint64_t found;
};

/* Add a file's inode, size and ctime to the hash. Replacing, writing, chmod and removal all change
 * the result. */
static uint64_t add_file(uint64_t hash, const char *path)
{
    struct stat st;
    uint64_t marks[6] = {0};
    if (stat(path, &st) == 0) {
        marks[0] = st.st_dev;
        marks[1] = st.st_ino;
        marks[2] = (uint64_t)st.st_size;
        marks[3] = (uint64_t)st.st_ctim.tv_sec;
        marks[4] = (uint64_t)st.st_ctim.tv_nsec;
        marks[5] = 1;
    }
    return bytes_hash(hash, bytes_of(marks, sizeof marks));
}

static struct renewal_poll *poll_new(struct renewal *r)
{
    struct renewal_poll *l = xcalloc(1, sizeof *l);
    l->owner = r;
    for (unsigned i = 0; r->dir != NULL && i < N_NAMES; i++)
        l->paths[l->n_paths++] = xasprintf("%s/%s", r->dir, names[i]);
    for (unsigned i = 0; i < N_FILES; i++)
        if (r->file[i] != NULL)
            l->paths[l->n_paths++] = xstrdup(r->file[i]);
    return l;
}

static void poll_destroy(struct renewal_poll *l)
{
    for (unsigned i = 0; i < l->n_paths; i++)
        free(l->paths[i]);
    free(l);
}

static void poll_run(struct renewal_poll *l)
{
    l->found = BYTES_HASH_BEGIN;
    for (unsigned i = 0; i < l->n_paths; i++)
        l->found = add_file(l->found, l->paths[i]);
}

void renewal_begin(struct renewal *r)
{
    struct renewal_poll *l = poll_new(r);
    poll_run(l);
    r->reading = l->found;
    poll_destroy(l);
}

void renewal_end(struct renewal *r)
{
    r->used = r->seen = r->reading;
    r->n_waits = 0;
}

/* Record the hash from a poll. Return: true if the files should be reloaded now. */
static bool should_reload(struct renewal *r, uint64_t found)
{
    bool settled = found == r->seen;
    r->seen = found;
    if (!settled)
        r->n_waits = 0;
    if (!settled || found == r->used)
        return false;
    if (r->n_waits > 0) {
        r->n_waits--;
        return false;
    }
    r->n_waits = WAITS;
    return true;
}

static void on_work(uv_work_t *work)
{
    poll_run(work->data);
}

static void on_polled(uv_work_t *work, int status)
{
    struct renewal_poll *l = work->data;
    struct renewal *r = l->owner;
    uint64_t found = l->found;
    poll_destroy(l);
    if (r == NULL)
        return;
    r->look = NULL;
    if (status == 0 && should_reload(r, found))
        r->on_renewed(r->arg);
}

void renewal_poll(struct renewal *r, uv_loop_t *loop)
{
    if (r->look != NULL)
        return;
    r->look = poll_new(r);
    r->look->work.data = r->look;
    /* Fails only if the work callback is NULL. */
    (void)uv_queue_work(loop, &r->look->work, on_work, on_polled);
}

void renewal_deinit(struct renewal *r)
{
    if (r->look == NULL)
        return;
    r->look->owner = NULL;
    (void)uv_cancel((uv_req_t *)&r->look->work); /* Fails if the work has already started. */
    r->look = NULL;
}
