#include "fs/core/pending_commands.h"

#include "raftstore/wire/codes.h"
#include "raftstore/wire/pack.h"

#include <inttypes.h>
#include <stdlib.h>

TAILQ_HEAD(inherited_list, inherited_command);

/* The pending commands whose first path is `path`, in their original order. */
struct inherited_path {
    struct bytes path; /* Key; in the arena. */
    struct inherited_list commands;
    UT_hash_handle hh;
};

struct inherited {
    struct arena arena;
    struct inherited_path *paths; /* uthash. */
};

static struct inherited_path *path_find(const struct inherited *all, struct bytes path)
{
    struct inherited_path *p = NULL;
    if (all->paths != NULL)
        HASH_FIND(hh, all->paths, path.data, path.size, p);
    return p;
}

static void add(struct inherited *all, const struct client_claimable *found)
{
    struct buf packed = BUF_INIT; /* The client's copy is only valid briefly. */
    pack_add(&packed, &found->command->base);
    const Hf__Command *command = (const Hf__Command *)pack_parse(
        &all->arena, &hf__command__descriptor, bytes_of(packed.data, packed.size));
    buf_deinit(&packed);
    if (command == NULL || command->n_paths == 0)
        return;
    struct bytes path = pack_bytes(command->paths[0]);
    struct inherited_path *p = path_find(all, path);
    if (p == NULL) {
        p = xcalloc(1, sizeof *p);
        p->path = path;
        TAILQ_INIT(&p->commands);
        HASH_ADD_KEYPTR(hh, all->paths, p->path.data, p->path.size, p);
    }
    struct inherited_command *c = arena_alloc(&all->arena, sizeof *c);
    *c = (struct inherited_command){.handle = found->handle, .command = command};
    TAILQ_INSERT_TAIL(&p->commands, c, link);
}

void inherited_begin(struct fs *fs)
{
    struct client_claimable found = {0};
    fs->inherited = xcalloc(1, sizeof *fs->inherited);
    arena_init(&fs->inherited->arena);
    while (client_claimable_next(fs->client, found.handle, &found))
        add(fs->inherited, &found);
}

void inherited_end(struct fs *fs)
{
    struct inherited *all = fs->inherited;
    struct inherited_path *p, *next;
    if (all == NULL)
        return;
    HASH_ITER(hh, all->paths, p, next)
    {
        HASH_DEL(all->paths, p);
        free(p);
    }
    arena_deinit(&all->arena);
    free(all);
    fs->inherited = NULL;
}

/* ---- Matching replayed requests ---- */

bool inherited_is_lock(const Hf__Command *command)
{
    return command->kind == WIRE_KIND_FLOCK || command->kind == WIRE_KIND_POSIX;
}

static bool same_lock(const Hf__Command *a, const Hf__Command *b)
{
    return a->op == b->op && a->kind == b->kind && a->mode == b->mode && a->start == b->start &&
           a->end_inverted == b->end_inverted && (a->wait_ms != 0) == (b->wait_ms != 0) &&
           a->agent == b->agent && bytes_equal(pack_bytes(a->owner), pack_bytes(b->owner));
}

struct inherited_command *inherited_lock(struct fs *fs, const Hf__Command *command)
{
    struct inherited_path *p =
        fs->inherited != NULL ? path_find(fs->inherited, pack_bytes(command->paths[0])) : NULL;
    struct inherited_command *c = NULL;
    if (p != NULL)
        TAILQ_FOREACH(c, &p->commands, link)
        {
            if (!c->claimed && same_lock(c->command, command))
                break;
        }
    return c;
}

/* Return whether `command` performs `op` on a name, with the destination `to` unless that is NULL.
 * Background commands address a specific hold (WIRE_F_ANYWHERE) and never match. */
static bool does(const Hf__Command *command, uint32_t op, const char *to)
{
    bool by_name = !inherited_is_lock(command) && (command->flags & WIRE_F_ANYWHERE) == 0;
    bool is_there = to == NULL || (command->n_paths > 1 &&
                                   bytes_equal(pack_bytes(command->paths[1]), bytes_str(to)));
    return command->op == op && by_name && is_there;
}

struct inherited_command *inherited_at(struct fs *fs, uint32_t op, const char *path, const char *to)
{
    struct inherited_path *p =
        fs->inherited != NULL ? path_find(fs->inherited, bytes_str(path)) : NULL;
    struct inherited_command *c = NULL;
    if (p != NULL)
        TAILQ_FOREACH(c, &p->commands, link)
        {
            if (!c->claimed && does(c->command, op, to))
                break;
        }
    return c;
}

int inherited_claim(
    struct fs *fs, struct inherited_command *c, uint64_t timeout_ms, client_result_cb cb, void *arg)
{
    c->claimed = true;
    return client_claim(fs->client, c->handle, timeout_ms, cb, arg);
}

void inherited_each_unclaimed(struct fs *fs,
                              void (*visit)(struct fs *fs, const Hf__Command *command))
{
    struct inherited_path *p, *next;
    struct inherited_command *c;
    HASH_ITER(hh, fs->inherited->paths, p, next)
    {
        TAILQ_FOREACH(c, &p->commands, link)
        {
            if (!c->claimed)
                visit(fs, c->command);
        }
    }
}
