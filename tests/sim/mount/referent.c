/* Determines from the cluster's history what the inodes and names in a call can refer to.
 *
 * The rules are those of "What a descriptor refers to" in docs/internals/mount.md.  Where they
 * depend on what the mount has looked up, the result contains every possibility. */
#include "tests/sim/mount/process.h"

#include "fs/state/inode/inode.h"

#include <assert.h>
#include <string.h>

static bool is_referenced(const struct process *p, fuse_ino_t ino)
{
    return ino != 0 && (ino == p->cwd || ino == p->source || ino == p->made ||
                        ino == p->files[0].ino || ino == p->files[1].ino);
}

void process_note_origin(struct process *p, const struct answer *a)
{
    const struct message *m = a->request;
    struct origin *unused = NULL;
    if (a->error != 0 || a->entry.ino == 0)
        return;
    uint64_t names = process_names(p, m->head.nodeid, m->names[0]);
    for (struct origin *o = p->origins; o < p->origins + ORIGINS; o++) {
        if (!is_referenced(p, o->ino)) {
            o->ino = 0;
            unused = o;
        } else if (o->ino == a->entry.ino) {
            return;
        }
    }
    assert(unused != NULL);
    *unused = (struct origin){a->entry.ino, names, p->call.since_state};
}

static const struct fact *find(struct facts state, enum fact_type type, uint64_t id)
{
    for (const struct fact *f = state.begin; f != state.end; f++) {
        if (f->type == type && f->id == id)
            return f;
    }
    return NULL;
}

/* Add the names that an object has in a later state, or record that it has none. */
static void follow(struct referent *r, const struct fact *object, struct facts later)
{
    if (find(later, object->type, object->id) == NULL)
        r->ended |= object->type;
    /* A lease that becomes a file keeps its token, or that of its first name, as the file's ID. */
    for (const struct fact *f = later.begin; f != later.end; f++) {
        if ((f->type == object->type && f->id == object->id) ||
            (object->type == FACT_LEASE && f->type == FACT_FILE &&
             (f->id == object->id || f->id == object->file_token)))
            r->names |= f->name;
    }
}

struct referent process_follow(const struct process *p, uint64_t names, size_t since_state)
{
    const struct world *w = p->mount->site.world;
    struct referent r = {.names = names, .since_state = since_state};
    for (size_t i = since_state, now = timeline_now(w); i <= now; i++) {
        struct facts state = timeline_at(w, i), next = timeline_at(w, i < now ? i + 1 : now);
        uint64_t known = r.names;
        for (const struct fact *f = state.begin; f != state.end; f++) {
            if ((f->name & known) != 0 && (f->type & FACT_ENTRY) != 0)
                follow(&r, f, next);
        }
        for (const struct fact *f = next.begin; f != next.end && i < now; f++)
            r.names |= f->type == FACT_RENAME && (f->name & known) != 0 ? f->id : 0;
    }
    return r;
}

struct referent process_referent(const struct process *p, fuse_ino_t ino)
{
    const struct world *w = p->mount->site.world;
    const struct origin *o = p->origins;
    if (ino == FUSE_ROOT_ID)
        return (struct referent){0};
    while (o < p->origins + ORIGINS - 1 && o->ino != ino)
        o++;
    assert(o->ino == ino);
    struct referent r = process_follow(p, o->names, o->since_state);
    struct facts now = timeline_at(w, timeline_now(w));
    r.file_id = *kernel_file_id(&p->mount->kernel, ino);
    if (r.file_id != 0)
        r.ended = find(now, FACT_FILE, r.file_id) == NULL ? FACT_FILE : 0;
    r.is_lease = (ino & LEASE_INODE) != 0;
    if (r.is_lease && find(now, FACT_LEASE, process_lease_token(p, ino)) == NULL)
        r.ended |= FACT_LEASE;
    else if (!r.is_lease && ino != p->cwd)
        r.ended &= ~(unsigned)FACT_LEASE;
    return r;
}

void mount_describe_waiter(struct fact *waiter)
{
    const struct mount *m = waiter->mount;
    for (const struct process *p = m->processes; p < m->processes + MOUNT_PROCESSES; p++) {
        if (p->pid != waiter->pid)
            continue;
        waiter->follows = p->files[0].outlives_name && !p->has_orphans;
    }
}

uint64_t names_below(uint64_t directories, const char *name)
{
    uint64_t names = 0;
    for (unsigned path = SUBDIRECTORY_PATH; path < ALL_PATHS; path++) {
        unsigned number = (path - SUBDIRECTORY_PATH) / SUBDIRECTORY_NAMES;
        if ((directories & NAME_OF_DIRECTORY(number)) != 0 &&
            (name == NULL || strcmp(name, world_name(path)) == 0))
            names |= NAME_OF_PATH(path);
    }
    return names;
}

uint64_t process_names(const struct process *p, fuse_ino_t parent, const char *name)
{
    if (inode_is_wait_node(parent))
        parent = process_parent(p, p->path);
    if (parent == FUSE_ROOT_ID)
        return timeline_name(bytes_str(name));
    return names_below(process_referent(p, parent).names, name);
}
