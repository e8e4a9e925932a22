#include "fs/lease_keeper.h"

#include "fs/saved_parts.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

/* A process that leases are kept for. */
struct keeper {
    uint64_t key[2]; /* Pid and start time of the process. */
    struct lease_table *table;
    struct process_entry *process; /* With a reference. */
    uv_poll_t poll;                /* Readable: it has ended. */
    bool ended;                    /* That was seen: it is out of lease_table.keepers. */
    struct lease_list leases;      /* That hang on it. */
    UT_hash_handle hh;
};

/* Who gets a lease of the option `keep` when the process ends that it hangs on. */
struct succession {
    struct process_job job; /* Of the process that it hangs on, or hung on last; or of the daemon
                               that had its file after that. */
    enum process_end end;   /* How the last process ended. */
    unsigned n;             /* Size of `heirs`. */
    unsigned next;          /* The next in line. */
    struct heir {
        struct process_id id;
        struct process_entry
            *process;           /* With a reference; NULL: it ended while there was no daemon. */
        struct process_job job; /* As it was when the lease was made. */
    } heirs[];                  /* Who acquired, then its ancestors, nearest first. */
};

static void succession_free(struct succession *s)
{
    for (unsigned i = 0; s != NULL && i < s->n; i++)
        if (s->heirs[i].process != NULL)
            process_entry_unref(s->heirs[i].process);
    free(s);
}

/* ---- Processes ---- */

static void on_keeper_closed(uv_handle_t *handle)
{
    struct keeper *k = handle->data;
    process_entry_unref(k->process);
    free(k);
}

static void keeper_close(struct keeper *k)
{
    if (!k->ended)
        HASH_DEL(k->table->keepers, k);
    uv_close((uv_handle_t *)&k->poll, on_keeper_closed);
}

static void on_process_ended(uv_poll_t *poll, int status, int events);

static int keeper_get(struct lease_table *t,
                      struct process_id id,
                      struct process_entry *process,
                      struct keeper **ret)
{
    struct keeper *k;
    uint64_t key[2] = {id.pid, id.start};
    HASH_FIND(hh, t->keepers, key, sizeof key, k);
    if (k == NULL) {
        if (process_entry_ended(process))
            return -ESRCH;
        k = xcalloc(1, sizeof *k);
        int r = uv_poll_init(t->loop, &k->poll, process_entry_pidfd(process));
        if (r < 0) {
            free(k);
            return r;
        }
        memcpy(k->key, key, sizeof key);
        k->table = t;
        k->process = process;
        process_entry_ref(process);
        k->poll.data = k;
        TAILQ_INIT(&k->leases);
        HASH_ADD(hh, t->keepers, key, sizeof k->key, k);
        r = uv_poll_start(&k->poll, UV_READABLE, on_process_ended);
        if (r < 0) {
            keeper_close(k);
            return r;
        }
    }
    *ret = k;
    return 0;
}

/* It hangs on nobody. */
static void leave(struct lease *h)
{
    struct keeper *k = h->keeper;
    if (k == NULL)
        return;
    h->keeper = NULL;
    lease_changed(h);
    TAILQ_REMOVE(&k->leases, h, in_keeper);
    if (TAILQ_EMPTY(&k->leases))
        keeper_close(k);
}

/* Return: 0; -ESRCH that process has ended; other negative errno. */
static int hang_on(struct lease *h, struct process_id id, struct process_entry *process)
{
    struct keeper *k;
    int r = keeper_get(h->table, id, process, &k);
    if (r < 0 || h->keeper == k)
        return r;
    leave(h);
    TAILQ_INSERT_TAIL(&k->leases, h, in_keeper);
    h->keeper = k;
    lease_changed(h);
    return 0;
}

/* ---- What becomes of a lease ---- */

static void fall_back(struct lease *h, int error)
{
    LOG_WARN("a lease can't be kept, so its ttl counts", "path=%s token=%" PRIu64 " error=%d",
             log_quote(bytes_str(h->at->path)), h->token, -error);
    lease_unkeep(h);
}

/* There is nobody to keep it for. */
static void give_up(struct lease *h)
{
    h->holder_killed = h->succession != NULL && h->succession->end == PROCESS_KILLED;
    lease_unkeep(h);
    client_lease_keep(h->deadline, false);
    h->table->on_keeper_gone(h->table->arg, h);
}

/* The process that it hung on has ended, and its file is closed.  The next in line may have ended as
 * well, perhaps at the same moment: then it is as if that one had inherited before. */
static void pass_on(struct lease *h)
{
    struct succession *s = h->succession;
    while (s->next < s->n) {
        const struct heir *heir = &s->heirs[s->next++];
        if (!process_inherits(heir->job, s->job, s->end))
            break;
        s->job = heir->job;
        if (heir->process == NULL) {
            s->end = process_end_of(heir->id);
            continue;
        }
        int r = hang_on(h, heir->id, heir->process);
        if (r == 0)
            return;
        if (r != -ESRCH) {
            fall_back(h, r);
            client_lease_keep(h->deadline, false);
            return;
        }
        s->end = process_entry_end(heir->process);
    }
    give_up(h);
}

static void keeper_ended(struct keeper *k)
{
    enum process_end end = process_entry_end(k->process);
    struct lease *h;
    HASH_DEL(k->table->keepers, k);
    k->ended = true;
    /* The last one closes the keeper, whose memory stays until the loop turns. */
    while ((h = TAILQ_FIRST(&k->leases)) != NULL) {
        leave(h);
        if (h->succession != NULL)
            h->succession->end = end;
        if (h->succession == NULL)
            give_up(h);
        else if (!h->is_open)
            pass_on(h);
    }
}

static void on_process_ended(uv_poll_t *poll, int status, int events)
{
    (void)status; /* Readable or broken: either way there is nobody to renew for. */
    (void)events;
    keeper_ended(poll->data);
}

/* ---- For others ---- */

int leases_keep(struct lease *h, struct process_id process)
{
    bool is_kept = lease_is_kept(h);
    struct process_entry *entry = process_entry_get(h->table->processes, process);
    if (entry == NULL)
        return -ESRCH;
    int r = hang_on(h, process, entry);
    process_entry_unref(entry);
    if (r < 0)
        return r;
    succession_free(h->succession);
    h->succession = NULL;
    lease_changed(h);
    if (!is_kept)
        client_lease_keep(h->deadline, true);
    return 0;
}

void lease_keep_made(struct lease *h)
{
    struct succession *s = xcalloc(1, sizeof *s + h->n_heirs * sizeof s->heirs[0]);
    int r = -ESRCH;
    h->succession = s;
    for (unsigned i = 0; i < h->n_heirs; i++) {
        struct process_entry *process = process_entry_get(h->table->processes, h->heirs[i]);
        if (process != NULL)
            s->heirs[s->n++] = (struct heir){h->heirs[i], process, process_job_of(h->heirs[i])};
    }
    /* Who acquired waits for the answer, so it lives.  But of a link to a lease it is who acquired
     * that one, and may have ended. */
    while (r == -ESRCH && s->next < s->n) {
        const struct heir *heir = &s->heirs[s->next++];
        s->job = heir->job;
        r = hang_on(h, heir->id, heir->process);
    }
    if (r < 0 && h->n_heirs > 0)
        fall_back(h, r);
    else if (r < 0)
        lease_unkeep(h);
}

bool lease_is_kept(const struct lease *h)
{
    return h->keeper != NULL || h->succession != NULL;
}

void lease_unkeep(struct lease *h)
{
    leave(h);
    succession_free(h->succession);
    h->succession = NULL;
    lease_changed(h);
}

void lease_file_opened(struct lease *h)
{
    h->is_open = true;
}

void lease_file_closing(struct lease *h, uint32_t tid)
{
    struct succession *s = h->succession;
    if (s == NULL || (h->keeper != NULL && !process_entry_ended(h->keeper->process)))
        return;
    struct process_id process = process_of_thread(h->table->processes, tid);
    struct process_job job = process_job_of(process);
    if (process.pid != 0 && job.session != s->heirs[0].job.session)
        s->job = job;
    lease_changed(h);
}

void lease_file_closed(struct lease *h)
{
    h->is_open = false;
    if (h->succession != NULL && h->keeper == NULL)
        pass_on(h);
}

/* ---- For another daemon ---- */

void lease_keeper_fill(const struct lease *h, struct lease_keeper_record *r, Saved__Lease *out)
{
    const struct succession *s = h->succession;
    if (h->keeper != NULL) {
        r->keeper =
            saved_process((struct process_id){(uint32_t)h->keeper->key[0], h->keeper->key[1]});
        out->keeper = &r->keeper;
    }
    if (s == NULL)
        return;
    out->has_succession = true;
    out->job_group = s->job.group;
    out->job_session = s->job.session;
    out->end = (uint32_t)s->end;
    out->next = s->next;
    for (unsigned i = 0; i < s->n; i++) {
        r->processes[i] = saved_process(s->heirs[i].id);
        r->heirs[i] = (Saved__Heir)SAVED__HEIR__INIT;
        r->heirs[i].process = &r->processes[i];
        r->heirs[i].group = s->heirs[i].job.group;
        r->heirs[i].session = s->heirs[i].job.session;
        r->list[i] = &r->heirs[i];
    }
    out->heirs = r->list;
    out->n_heirs = s->n;
}

static struct succession *succession_restore(struct process_table *t, const Saved__Lease *record)
{
    unsigned n = record->n_heirs < LINEAGE_MAX ? (unsigned)record->n_heirs : LINEAGE_MAX;
    struct succession *s = xcalloc(1, sizeof *s + n * sizeof s->heirs[0]);
    s->job = (struct process_job){record->job_group, record->job_session};
    s->end = record->end <= PROCESS_KILLED ? (enum process_end)record->end : PROCESS_KILLED;
    s->n = n;
    s->next = record->next < n ? record->next : n;
    for (unsigned i = 0; i < n; i++) {
        const Saved__Heir *heir = record->heirs[i];
        struct process_id id = saved_process_id(heir->process);
        s->heirs[i] = (struct heir){id, process_entry_get(t, id), {heir->group, heir->session}};
    }
    return s;
}

void lease_keeper_restore(struct lease *h, const Saved__Lease *record)
{
    struct process_table *t = h->table->processes;
    struct process_id id = saved_process_id(record->keeper);
    struct process_entry *process = id.pid != 0 ? process_entry_get(t, id) : NULL;
    int r = process != NULL ? hang_on(h, id, process) : -ESRCH;
    if (process != NULL)
        process_entry_unref(process);
    if (record->has_succession)
        h->succession = succession_restore(t, record);
    if (r != 0 && r != -ESRCH)
        fall_back(h, r);
    else if (r != 0 && id.pid != 0)
        h->keeper_ended = true;
    if (h->keeper_ended && h->succession != NULL)
        h->succession->end = process_end_of(id);
    client_lease_keep(h->deadline, lease_is_kept(h));
}

void lease_keeper_restored(struct lease *h)
{
    bool ended = h->keeper_ended;
    h->keeper_ended = false;
    if (h->keeper != NULL)
        return;
    if (h->succession != NULL && !h->is_open)
        pass_on(h);
    else if (h->succession == NULL && ended)
        give_up(h);
}
