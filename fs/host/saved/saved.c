#include "fs/host/saved/saved.h"

#include "raftstore/base/log.h"
#include "raftstore/base/sanitized.h"
#include "raftstore/wire/pack.h"

#ifdef SAVED_CHECKED
#define IS_CHECKED 1
#else
#define IS_CHECKED (SANITIZED_ADDRESS || SANITIZED_THREAD)
#endif

void saved_init(struct saved_state *all, struct records *records)
{
    *all = (struct saved_state){.records = records};
    LIST_INIT(&all->changed);
    TAILQ_INIT(&all->all);
}

void saved_deinit(struct saved_state *all)
{
    buf_deinit(&all->packed);
}

void saved_begin(struct saved_state *all,
                 struct saved *s,
                 const struct saved_type *type,
                 uint64_t place)
{
    s->type = type;
    s->place = place;
    if (IS_CHECKED)
        TAILQ_INSERT_HEAD(&all->all, s, in_all);
    saved_changed(all, s);
}

void saved_changed(struct saved_state *all, struct saved *s)
{
    if (s->changed || s->type == NULL || all->records == NULL)
        return;
    s->changed = true;
    LIST_INSERT_HEAD(&all->changed, s, link);
}

void saved_end(struct saved_state *all, struct saved *s)
{
    if (s->changed)
        LIST_REMOVE(s, link);
    if (IS_CHECKED && s->type != NULL)
        TAILQ_REMOVE(&all->all, s, in_all);
    s->changed = false;
    s->type = NULL;
    if (all->records != NULL)
        records_remove(all->records, &s->place);
}

bool saved_is_written(const struct saved_state *all)
{
    return all->records == NULL || (LIST_EMPTY(&all->changed) && records_committed(all->records));
}

void saved_write(struct saved_state *all)
{
    struct saved *s;
    if (all->records == NULL || (!IS_CHECKED && saved_is_written(all)))
        return;
    while ((s = LIST_FIRST(&all->changed)) != NULL) {
        LIST_REMOVE(s, link);
        s->changed = false;
        all->packed.size = 0;
        s->type->pack(s, &all->packed);
        if (IS_CHECKED) { /* Make saved_check() examine this object first. */
            TAILQ_REMOVE(&all->all, s, in_all);
            TAILQ_INSERT_HEAD(&all->all, s, in_all);
        }
        records_put(all->records, &s->place, s->type->kind, buf_bytes(&all->packed));
    }
    if (IS_CHECKED && records_ok(all->records))
        saved_check(all);
    records_commit(all->records);
}

void saved_restore(struct saved_state *all,
                   enum saved_kind kind,
                   const ProtobufCMessageDescriptor *descriptor,
                   bool (*take)(void *arg, const ProtobufCMessage *message, uint64_t place),
                   void *arg)
{
    struct arena arena;
    struct record r = {0};
    arena_init(&arena);
    while (records_next(all->records, r.place, &r)) {
        if (r.kind != kind)
            continue;
        uint64_t place = r.place;
        const ProtobufCMessage *message = pack_parse(&arena, descriptor, r.content);
        if (message == NULL || !take(arg, message, r.place)) {
            LOG_WARN("cannot restore a saved record; dropping it", "kind=%s size=%zu",
                     descriptor->short_name, r.content.size);
            records_remove(all->records, &place);
        }
        arena_reset(&arena);
    }
    arena_deinit(&arena);
}
