#include "fs/locks/flock/owner_index.h"

#include "fs/host/sys/exit_set.h"

#include <stdlib.h>

#define FEW_OWNERS 128u /* Beyond this number, owners are sorted before a search needs it. */

struct actor {
    struct exit_member process; /* Must be first.  Its PID is the hash key. */
    struct lock_owner_list owners;
    UT_hash_handle hh;
};

struct owner_index {
    struct lock_owner_list unsorted;
    unsigned n_unsorted;
    struct lock_owner_list abandoned; /* Owners all of whose successors have exited. */
    struct lock_owner_list inherited; /* Sorted owners whose locking process has exited. */
    struct actor *actors;             /* uthash. */
    struct exit_set exits;
};

struct owner_index *owner_index_new(struct process_table *processes)
{
    struct owner_index *x = xcalloc(1, sizeof *x);
    x->exits.processes = processes;
    return x;
}

static struct actor *find_actor(const struct owner_index *x, uint32_t pid)
{
    struct actor *a;
    HASH_FIND(hh, x->actors, &pid, sizeof pid, a);
    return a;
}

/* Return: NULL if the process cannot be watched. */
static struct actor *get_actor(struct owner_index *x, struct process_id id)
{
    struct actor *a = find_actor(x, id.pid);
    if (a != NULL)
        return process_equal(a->process.id, id) ? a : NULL;
    a = xcalloc(1, sizeof *a);
    a->process.id = id;
    if (!exit_set_add(&x->exits, &a->process)) {
        free(a);
        return NULL;
    }
    HASH_ADD(hh, x->actors, process.id.pid, sizeof id.pid, a);
    return a;
}

void owner_index_add(struct lock_owner *l)
{
    LIST_INSERT_HEAD(&l->file->fs->flock->owner_index->unsorted, l, in_actor);
    l->file->fs->flock->owner_index->n_unsorted++;
}

void owner_index_remove(struct lock_owner *l)
{
    struct owner_index *x = l->file->fs->flock->owner_index;
    struct actor *a = l->actor;
    LIST_REMOVE(l, in_actor);
    if (l->n_exited > 0)
        LIST_REMOVE(l, in_inherited);
    x->n_unsorted -= a == NULL && l->n_exited == 0;
    l->n_exited = 0;
    l->actor = NULL;
    if (a == NULL || !LIST_EMPTY(&a->owners))
        return;
    exit_set_remove(&x->exits, &a->process);
    HASH_DEL(x->actors, a);
    free(a);
}

static void unsort_exited(const struct owner_index *x)
{
    const struct exit_member *m;
    while ((m = exit_set_find(&x->exits)) != NULL) {
        struct lock_owner *l = LIST_FIRST(&((const struct actor *)m)->owners), *next;
        for (; l != NULL; l = next) { /* The last iteration frees the actor. */
            next = LIST_NEXT(l, in_actor);
            owner_index_remove(l);
            owner_index_add(l);
        }
    }
}

/* File an unsorted owner under its actor.  Return: false if it stays unsorted, as the caller's own
 * locks do: the caller has to visit them anyway. */
static bool sort(struct owner_index *x, struct lock_owner *l, const struct lineage *caller)
{
    unsigned i = 0;
    for (; i < l->n_successors; i++) {
        if (lineage_contains(caller, l->successors[i]))
            return false;
        if (process_alive(x->exits.processes, l->successors[i]))
            break;
    }
    if (l->n_successors == 0 ||
        (i < l->n_successors && (l->actor = get_actor(x, l->successors[i])) == NULL))
        return false;
    struct lock_owner_list *list = l->actor != NULL ? &l->actor->owners : &x->abandoned;
    LIST_REMOVE(l, in_actor);
    LIST_INSERT_HEAD(list, l, in_actor);
    x->n_unsorted--;
    l->n_exited = i;
    if (i > 0)
        LIST_INSERT_HEAD(&x->inherited, l, in_inherited);
    return true;
}

void owner_index_update(struct lock_owner *l)
{
    static const struct lineage no_caller;
    struct owner_index *x = l->file->fs->flock->owner_index;
    owner_index_remove(l);
    owner_index_add(l);
    /* Sorting two owners for each new one also clears the backlog. */
    for (unsigned i = 0; i < 2 && x->n_unsorted + HASH_COUNT(x->actors) > FEW_OWNERS; i++)
        if (LIST_EMPTY(&x->unsorted) || !sort(x, LIST_FIRST(&x->unsorted), &no_caller))
            break;
}

bool owner_index_visit(struct fs *fs,
                       const struct lineage *caller,
                       unsigned limit,
                       bool (*visit)(void *arg, const struct lock_owner *l),
                       void *arg)
{
    struct owner_index *x = fs->flock->owner_index;
    struct lock_owner *l, *next;
    unsort_exited(x);
    LIST_FOREACH_SAFE(l, &x->unsorted, in_actor, next) {
        if (limit-- == 0 || (!sort(x, l, caller) && !visit(arg, l)))
            return false;
    }
    for (unsigned i = 0; i < caller->n; i++) {
        const struct actor *a = find_actor(x, caller->ids[i].pid);
        if (a == NULL || !process_equal(a->process.id, caller->ids[i]))
            continue;
        LIST_FOREACH(l, &a->owners, in_actor) {
            if (limit-- == 0 || !visit(arg, l))
                return false;
        }
    }
    uint64_t start = caller->n_successors > 0 ? caller->ids[caller->n_successors - 1].start : 0;
    LIST_FOREACH(l, &x->inherited, in_inherited) {
        if (l->process.start > start ||
            (l->actor != NULL && lineage_contains(caller, l->actor->process.id)))
            continue;
        if (limit-- == 0 || !visit(arg, l))
            return false;
    }
    return true;
}
