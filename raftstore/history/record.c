/* The forms of a hold's record: in a batch, as a message, and as a row. */
#include "raftstore/history/internal.h"

#include "raftstore/base/credentials.h"

struct bytes arena_copy(struct arena *arena, struct bytes b)
{
    return bytes_of(b.size > 0 ? memcpy(arena_alloc(arena, b.size), b.data, b.size) : NULL, b.size);
}

void history_append(struct buf *records, uint64_t index, const struct lock_record *record)
{
    size_t size = sizeof(struct history_item);
    for (unsigned i = 0; i < RECORD_TEXTS; i++)
        size += record->texts[i].size;
    size = roundup(size, alignof(struct history_item));
    struct history_item *item = (void *)buf_reserve(records, size);
    *item = (struct history_item){index, size, *record};
    void *to = item + 1;
    for (unsigned i = 0; i < RECORD_TEXTS; i++) {
        if (record->texts[i].size > 0)
            to = mempcpy(to, record->texts[i].data, record->texts[i].size);
    }
    records->size += size;
}

struct history_item *item_next(const struct buf *records, size_t *at)
{
    if (*at >= records->size)
        return NULL;
    struct history_item *item = (void *)(records->data + *at);
    const char *text = (const char *)(item + 1);
    for (unsigned i = 0; i < RECORD_TEXTS; text += item->record.texts[i++].size)
        item->record.texts[i].data = text;
    *at += item->size;
    return item;
}

void record_to_message(const struct lock_record *r, Hf__HoldRecord *ret)
{
    ProtobufCBinaryData *texts[RECORD_TEXTS] = {&ret->path,      &ret->owner,        &ret->host,
                                                &ret->user,      &ret->program,      &ret->note,
                                                &ret->broken_by, &ret->break_reason, &ret->modes};
    hf__hold_record__init(ret);
    for (unsigned i = 0; i < RECORD_TEXTS; i++)
        *texts[i] = pack_binary(r->texts[i]);
    ret->token = r->token;
    ret->start_ns = r->start_ns;
    ret->end_ns = r->end_ns;
    ret->waited_ns = r->waited_ns;
    ret->run_ms = r->run_ms;
    ret->outcome = r->outcome & ~(uint32_t)LOCK_OUTCOME_STOPPED;
    ret->is_stopped = ret->outcome != r->outcome;
    ret->is_downgraded = r->is_downgraded;
    ret->pid = r->pid;
    ret->uid = r->uid;
    ret->limit = r->limit;
    ret->mode = r->mode;
    ret->kind = r->kind;
    ret->job = r->job;
    ret->ending = r->ending;
}

struct lock_record record_of_message(const Hf__HoldRecord *m)
{
    return (struct lock_record){
        .token = m->token,
        .start_ns = m->start_ns,
        .end_ns = m->end_ns,
        .waited_ns = m->waited_ns,
        .run_ms = m->run_ms,
        .outcome = m->outcome | (m->is_stopped ? LOCK_OUTCOME_STOPPED : 0),
        .is_downgraded = m->is_downgraded,
        .pid = m->pid,
        .uid = m->uid,
        .limit = m->limit,
        .mode = (uint8_t)m->mode,
        .kind = (uint8_t)m->kind,
        .job = (uint8_t)m->job,
        .ending = (uint8_t)m->ending,
        .texts = {pack_bytes(m->path), pack_bytes(m->owner), pack_bytes(m->host),
                  pack_bytes(m->user), pack_bytes(m->program), pack_bytes(m->note),
                  pack_bytes(m->broken_by), pack_bytes(m->break_reason), pack_bytes(m->modes)},
    };
}

void record_inherit(struct lock_record *r, const struct lock_record *earlier)
{
    r->start_ns = MAX(r->start_ns, earlier->start_ns); /* A rename starts a new record. */
    r->waited_ns = MAX(r->waited_ns, earlier->waited_ns);
    r->is_downgraded |=
        earlier->is_downgraded || (earlier->mode == LOCK_EXCLUSIVE && r->mode == LOCK_SHARED);
    r->mode = r->is_downgraded ? LOCK_EXCLUSIVE : r->mode;
    if (r->texts[RECORD_HOST].size == 0)
        r->texts[RECORD_HOST] = earlier->texts[RECORD_HOST];
    if (earlier->outcome == LOCK_OUTCOME_UNKNOWN)
        return;
    r->outcome = earlier->outcome;
    r->run_ms = earlier->run_ms;
    /* A finished job replaces its note with one that only repeats the outcome. */
    r->texts[RECORD_NOTE] = earlier->texts[RECORD_NOTE];
}

Hf__HoldRecord *record_load(struct history_db *d, struct arena *arena, uint64_t token)
{
    sqlite3_stmt *s = DB_QUERY(d, "SELECT record, path, modes FROM holds WHERE token = ?", {token});
    if (!db_row(d, s))
        return NULL;
    Hf__HoldRecord *m = (void *)pack_parse(arena, &hf__hold_record__descriptor, sql_bytes(s, 0));
    if (m == NULL || m->token != token) {
        d->error = SQLITE_CORRUPT;
        return NULL;
    }
    m->path = pack_binary(arena_copy(arena, sql_bytes(s, 1)));
    m->modes = pack_binary(arena_copy(arena, sql_bytes(s, 2)));
    (void)sqlite3_reset(s);
    return m;
}

void record_store(struct history_db *d, const struct lock_record *r, Hf__Share share)
{
    Hf__HoldRecord m;
    struct buf packed = BUF_INIT;
    record_to_message(r, &m);
    m.share = share;
    m.path.len = m.modes.len = 0; /* They have their own columns. */
    pack_add(&packed, &m.base);
    struct bytes body = buf_bytes(&packed);
    if (r->job != LOCK_JOB_NONE)
        jobs_update(d, r);
    (void)DB_RUN(d, "REPLACE INTO holds VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", {r->token}, {share},
                 {r->start_ns}, {r->end_ns}, {r->ending == LOCK_ENDING_NONE},
                 {lock_hold_failed(r->ending, r->outcome)}, {r->waited_ns / NS_PER_US},
                 BLOB(r->texts[RECORD_PATH]), BLOB(r->texts[RECORD_MODES]), BLOB(body));
    buf_deinit(&packed);
    retention_on_write(d);
}
