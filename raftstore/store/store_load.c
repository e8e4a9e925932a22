/* Loads the data directory at startup. All data is verified before use; until then, only crash
 * recovery modifies files. */
#include "raftstore/store/store_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "raftstore/base/buf.h"
#include "raftstore/base/random.h"
#include "raftstore/store/store_files.h"
#include "raftstore/store/store_wal.h"

/* State of assembling the log from its files. */
struct load {
    struct store *s;
    unsigned n, n_alloc;
    char **ret_message;
    bool any_ours;      /* A log or snapshot file exists. */
    char foreign[64];   /* Name of one log or snapshot file, for the error message. */
    struct buf garbage; /* NUL-terminated names of files to remove. */
};

static void pop_from(struct load *l, uint64_t from)
{
    while (l->n > 0 && l->s->entries[l->n - 1].index >= from)
        free((void *)(uintptr_t)l->s->entries[--l->n].data.data);
}

static void push(void *arg, const struct replica_entry *e)
{
    struct load *l = arg;
    ARRAY_RESERVE(l->s->entries, l->n, l->n_alloc);
    l->s->entries[l->n] = *e;
    l->s->entries[l->n++].data.data = e->data.size > 0 ? xmemdup(e->data.data, e->data.size) : NULL;
}

static int visit_first(void *arg, enum files_kind kind, const char *name, uint64_t number)
{
    struct load *l = arg;
    (void)number;
    if (kind == FILES_LOG || kind == FILES_SNAPSHOT || kind == FILES_AUXILIARY) {
        l->any_ours = true;
        (void)snprintf(l->foreign, sizeof l->foreign, "%.60s", name);
    }
    return 0;
}

/* Open meta.db, or create it if the directory holds no data. */
static int load_meta(struct load *l)
{
    struct store *s = l->s;
    char *path = files_path(s->directory, "meta.db");
    int error = 0;
    if (!files_exist(path)) {
        error = files_visit(s->directory, visit_first, l, l->ret_message);
        if (error == 0 && l->any_ours)
            error = fail_corrupt(l->ret_message, path,
                                 "the file is missing, but the directory contains %s", l->foreign);
        struct meta fresh = {.incarnation = random_system(), .next_seq = 1};
        if (error == 0)
            error = meta_create(s->directory, &fresh, l->ret_message);
    }
    free(path);
    if (error == 0)
        error = meta_open(s->directory, &s->meta_db, &s->meta, l->ret_message);
    if (error == 0)
        s->incarnation = s->meta.incarnation;
    return error;
}

/* Append a file's entries to the log, and take term and vote from its header. */
static int load_file(struct load *l, struct log_file *f, const struct meta_file *sealed)
{
    struct store *s = l->s;
    uint64_t first = f->head.first_index;
    if (first == 0)
        return sealed == NULL ? 0
                              : fail_corrupt(l->ret_message, f->path,
                                             "the log file's header has no first index");
    pop_from(l, first);
    if (l->n > 0 && s->entries[l->n - 1].index + 1 != first)
        return fail_corrupt(l->ret_message, f->path,
                            "the log file starts at entry %" PRIu64
                            ", but the log before it ends at %" PRIu64,
                            first, s->entries[l->n - 1].index);
    int error = log_read(f, push, l, l->ret_message);
    if (error == 0 && sealed != NULL &&
        (first != sealed->first_index || f->last_index != sealed->last_index))
        error = fail_corrupt(l->ret_message, f->path,
                             "the log file ends at entry %" PRIu64 ", expected %" PRIu64,
                             f->last_index, sealed->last_index);
    s->term = f->head.term;
    s->voted_for = f->head.voted_for;
    s->next_index = f->last_index + 1;
    return error;
}

/* Read all log files, oldest first, and checkpoint those that still have a WAL. Files that were
 * prepared but never used are removed later. */
static int load_log(struct load *l)
{
    struct store *s = l->s;
    s->term = s->meta.base_term;
    s->voted_for = s->meta.base_voted_for;
    s->next_index = s->meta.image.index + 1;
    int error = 0;
    for (unsigned i = 0; i < s->meta.n_files && error == 0; i++) {
        const struct meta_file m = s->meta.files[i];
        struct log_file *f = NULL;
        error = m.sealed ? log_open_sealed(s->directory, m.seq, s->incarnation, &f, l->ret_message)
                         : log_recover(s->directory, m.seq, s->incarnation, m.wal_bytes, &f,
                                       l->ret_message);
        if (error == 0)
            error = load_file(l, f, m.sealed ? &m : NULL);
        if (error == 0 && !m.sealed && f->head.first_index != 0) {
            error = maintenance_seal(s, f, l->ret_message);
            f = NULL;
        }
        log_close(f);
    }
    return error;
}

/* Check that the snapshot file exists and that no gap separates it from the log. */
static int check_log(struct load *l)
{
    struct store *s = l->s;
    const struct replica_snapshot_info *snapshot = &s->meta.image;
    if (snapshot->index != 0) {
        char *path = files_snapshot_path(s->directory, snapshot->index);
        int error =
            files_exist(path) ? 0 : fail_corrupt(l->ret_message, path, "the file is missing");
        free(path);
        if (error != 0)
            return error;
    }
    if (l->n > 0 && s->entries[0].index > snapshot->index + 1)
        return fail_corrupt(l->ret_message, s->directory,
                            "the log starts at entry %" PRIu64
                            ", but the snapshot only covers entries up to %" PRIu64,
                            s->entries[0].index, snapshot->index);
    return 0;
}

/* Check a log file that meta.db does not list yet. Only a file that was being prepared at a crash
 * can be unlisted; if the file has been used for the log, meta.db is stale. */
static int check_unknown(struct load *l, uint64_t seq)
{
    struct store *s = l->s;
    struct log_file *f = NULL;
    char *message = NULL;
    int error = log_recover(s->directory, seq, s->incarnation, 2 * WAL_HEADER_BYTES, &f, &message);
    if (error != 0) {
        free(message);
        message = NULL;
        error = log_open_sealed(s->directory, seq, s->incarnation, &f, &message);
    }
    free(message); /* A crash can leave a partly created file. */
    if (error == 0 && f->head.first_index != 0)
        error = fail_corrupt(l->ret_message, s->directory,
                             "meta.db is older than log file %" PRIu64, seq);
    else
        error = 0;
    log_close(f);
    return error;
}

static int visit_garbage(void *arg, enum files_kind kind, const char *name, uint64_t number)
{
    struct load *l = arg;
    struct meta *m = &l->s->meta;
    bool gone = kind == FILES_TEMPORARY;
    if (kind == FILES_LOG) {
        gone = meta_file(m, number) == NULL;
        int error = number >= m->next_seq ? check_unknown(l, number) : 0;
        if (error != 0)
            return error;
    }
    if (kind == FILES_SNAPSHOT)
        gone = m->image.index == 0 || m->image.index != number;
    if (gone)
        buf_add(&l->garbage, name, strlen(name) + 1);
    return 0;
}

/* Remove crash leftovers: temporary files and files that meta.db does not list. */
static int remove_garbage(struct load *l)
{
    int error = files_visit(l->s->directory, visit_garbage, l, l->ret_message);
    for (size_t at = 0; at < l->garbage.size && error == 0;) {
        const char *name = (const char *)l->garbage.data + at;
        char *path = files_path(l->s->directory, name);
        error = files_remove_database(path, l->ret_message);
        free(path);
        at += strlen(name) + 1;
    }
    buf_deinit(&l->garbage);
    return error;
}

/* Remove the log files that were prepared but never used from the list in s->meta.
 *
 * @all: remove every file instead, and keep term and vote in s->meta. */
static void forget_files(struct store *s, bool all)
{
    if (all) {
        s->meta.base_term = s->term;
        s->meta.base_voted_for = s->voted_for;
        s->meta.n_files = 0;
        return;
    }
    for (unsigned i = s->meta.n_files; i-- > 0;)
        if (!s->meta.files[i].sealed)
            meta_remove_files(&s->meta, i, 1);
}

static void fill_loaded(struct load *l)
{
    struct store *s = l->s;
    if (s->meta.image.index != 0) {
        s->image = s->meta.image;
        s->image.conf.data = xmemdup(s->meta.image.conf.data, s->meta.image.conf.size);
        s->snapshot_path = files_snapshot_path(s->directory, s->image.index);
    }
    s->n_peers = s->meta.n_peers;
    s->peers = s->n_peers > 0 ? xmemdup(s->meta.peers, s->n_peers * sizeof *s->peers) : NULL;
    s->loaded = (struct store_loaded){.fresh = s->meta.node_id == 0,
                                      .incarnation = s->incarnation,
                                      .cluster_id = s->meta.cluster_id,
                                      .node_id = s->meta.node_id,
                                      .term = s->term,
                                      .voted_for = s->voted_for,
                                      .image = s->image,
                                      .snapshot_path = s->snapshot_path,
                                      .entries = s->entries,
                                      .n_entries = l->n};
}

int store_load(struct store *s, char **ret_message)
{
    struct load l = {.s = s, .ret_message = ret_message};
    int error = load_meta(&l);
    if (error == 0)
        error = load_log(&l);
    if (error == 0)
        error = check_log(&l);
    s->loaded.n_entries = l.n; /* For store_loaded_free(), also after a failure. */
    if (error != 0)
        return error;
    /* Discard a log that ends before the snapshot (docs/internals/libraries.md#starting-the-core): the entries
     * in between were never stored here. Also discard the log if initialization did not complete.
     */
    bool all = s->meta.node_id == 0 || (s->next_index <= s->meta.image.index);
    if (s->meta.node_id == 0)
        s->term = s->voted_for = 0;
    if (all) {
        pop_from(&l, 0);
        s->next_index = s->meta.image.index + 1;
    }
    forget_files(s, all);
    error = meta_save(&s->meta_db, &s->meta, ret_message);
    if (error == 0)
        error = remove_garbage(&l);
    if (error == 0)
        error = maintenance_prepare(s, &s->current, ret_message);
    fill_loaded(&l);
    return error;
}
