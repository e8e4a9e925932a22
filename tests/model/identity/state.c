#include "tests/model/identity/state.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "raftstore/lock/restore.h"

#define REMOVED_PREFIX "/removed/"

/* Drops the slash with which the export marks the lock of a directory. */
static void copy_text(char *to, size_t capacity, struct bytes text)
{
    assert(text.size < capacity);
    if (text.size > 0)
        memcpy(to, text.data, text.size);
    to[text.size - (text.size > 0 && to[text.size - 1] == '/')] = '\0';
}

static void add_entry(struct entry *list, size_t *n, struct bytes path, struct entry entry)
{
    assert(*n < STATE_ROWS_MAX);
    copy_text(entry.path, sizeof entry.path, path);
    list[(*n)++] = entry;
}

static void add_hold(struct state *s, const struct lock_row *row)
{
    assert(s->n_holds < STATE_ROWS_MAX);
    struct request *r = &s->holds[s->n_holds++];
    *r = (struct request){
        .token = row->hold.token,
        .shown_token = row->hold.token,
        .session_id = row->hold.session_id,
        .start = row->hold.start,
        .end = row->hold.end,
        .kind = row->hold.kind,
        .exclusive = row->hold.mode == LOCK_EXCLUSIVE,
        .follows = row->hold.follows,
        .is_lease = row->hold.ttl_ms != 0,
    };
    copy_text(r->path, sizeof r->path, row->hold.path);
    copy_text(r->owner, sizeof r->owner, row->hold.owner);
}

static void add_waiter(struct state *s, const struct lock_row *row, struct bytes path)
{
    assert(s->n_waiters < STATE_ROWS_MAX);
    struct request *r = &s->waiters[s->n_waiters++];
    *r = (struct request){
        .session_id = row->waiter.session_id,
        .seq = row->waiter.seq,
        .start = row->waiter.start,
        .end = row->waiter.end,
        .kind = row->waiter.kind,
        .exclusive = row->waiter.mode == LOCK_EXCLUSIVE,
    };
    copy_text(r->path, sizeof r->path, path);
    copy_text(r->owner, sizeof r->owner, row->waiter.owner);
}

static int add_row(void *arg, const struct lock_row *row)
{
    struct state *s = arg;
    switch (row->type) {
    case LOCK_ROW_META:
        s->level = row->meta.level;
        s->next_token = row->meta.next_token;
        break;
    case LOCK_ROW_DIRECTORY:
        add_entry(s->directories, &s->n_directories, row->directory.path,
                  (struct entry){.id = row->directory.directory_id,
                                 .is_implicit = row->directory.implicit,
                                 .is_abandoned = row->directory.abandoned});
        break;
    case LOCK_ROW_FILE:
        add_entry(s->files, &s->n_files, row->file.path,
                  (struct entry){.id = row->file.file_id,
                                 .hold_token = row->file.hold_token,
                                 .changed_ns = row->file.changed_ns});
        break;
    case LOCK_ROW_HOLD:
        add_hold(s, row);
        break;
    case LOCK_ROW_WAITER:
        for (unsigned i = 0; i < row->waiter.n_paths; i++)
            add_waiter(s, row, row->waiter.paths[i]);
        break;
    case LOCK_ROW_ALIAS: /* These rows come in ascending order. */
        for (size_t i = 0; i < s->n_holds; i++) {
            if (s->holds[i].token == row->alias.hold_token)
                s->holds[i].shown_token = row->alias.token;
        }
        break;
    default:
        break;
    }
    return 0;
}

void state_read(struct state *s, const struct lock_table *t)
{
    s->n_files = s->n_directories = s->n_holds = s->n_waiters = 0;
    (void)lock_export(t, add_row, s); /* add_row() never fails. */
}

uint64_t state_file_id(const struct state *s, const char *path)
{
    if (strncmp(path, REMOVED_PREFIX, strlen(REMOVED_PREFIX)) == 0)
        return strtoull(path + strlen(REMOVED_PREFIX), NULL, 10);
    for (size_t i = 0; i < s->n_files; i++) {
        if (strcmp(s->files[i].path, path) == 0)
            return s->files[i].id;
    }
    return 0;
}

uint64_t state_directory_id(const struct state *s, const char *path)
{
    for (size_t i = 0; i < s->n_directories; i++) {
        if (strcmp(s->directories[i].path, path) == 0)
            return s->directories[i].id;
    }
    for (size_t i = 0; i < s->n_holds; i++) {
        if (request_is_directory(&s->holds[i]) && strcmp(s->holds[i].path, path) == 0)
            return LOCK_LEASE_DIRECTORY | s->holds[i].token;
    }
    return 0;
}

static void print_request(const char *label, const struct request *r)
{
    printf("  %s %s owner=%s session=%" PRIu64 " kind=%d %c [%" PRIu64 ",%" PRId64
           "] token=%" PRIu64 " shown=%" PRIu64 "%s\n",
           label, r->path, r->owner, r->session_id, r->kind, r->exclusive ? 'X' : 'S', r->start,
           (int64_t)r->end, r->token, r->shown_token, r->follows ? " follows" : "");
}

void state_print(const struct state *s)
{
    for (size_t i = 1; i < s->n_directories; i++)
        printf("  directory %s id=%" PRIx64 "\n", s->directories[i].path, s->directories[i].id);
    for (size_t i = 0; i < s->n_files; i++)
        printf("  file %s id=%" PRIu64 " lease=%" PRIu64 "\n", s->files[i].path, s->files[i].id,
               s->files[i].hold_token);
    for (size_t i = 0; i < s->n_holds; i++)
        print_request("hold", &s->holds[i]);
    for (size_t i = 0; i < s->n_waiters; i++)
        print_request("waiter", &s->waiters[i]);
}
