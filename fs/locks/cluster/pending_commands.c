#include "fs/locks/cluster/pending_commands.h"

#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <stdlib.h>

TAILQ_HEAD(pending_commands_list, pending_command);

/* The pending commands whose first path is `path`, in their original order. */
struct pending_commands_path {
    struct bytes path; /* Key; in the arena. */
    struct pending_commands_list commands;
    UT_hash_handle hh;
};

struct pending_commands {
    struct arena arena;
    struct pending_commands_path *paths; /* uthash. */
};

static struct pending_commands_path *path_find(const struct pending_commands *all,
                                               struct bytes path)
{
    struct pending_commands_path *p = NULL;
    if (all->paths != NULL)
        HASH_FIND(hh, all->paths, path.data, path.size, p);
    return p;
}

static void add(struct pending_commands *all, const struct client_claimable *found)
{
    struct buf packed = BUF_INIT; /* Copy the command: the client library's copy is short-lived. */
    pack_add(&packed, &found->command->base);
    const Hf__Command *command =
        (const Hf__Command *)pack_parse(&all->arena, &hf__command__descriptor, buf_bytes(&packed));
    buf_deinit(&packed);
    if (command == NULL || command->n_paths == 0)
        return;
    struct bytes path = pack_bytes(command->paths[0]);
    struct pending_commands_path *p = path_find(all, path);
    if (p == NULL) {
        p = xcalloc(1, sizeof *p);
        p->path = path;
        TAILQ_INIT(&p->commands);
        HASH_ADD_KEYPTR(hh, all->paths, p->path.data, p->path.size, p);
    }
    struct pending_command *c = arena_alloc(&all->arena, sizeof *c);
    *c = (struct pending_command){.handle = found->handle, .command = command};
    TAILQ_INSERT_TAIL(&p->commands, c, link);
}

void pending_commands_begin(struct fs *fs)
{
    struct client_claimable found = {0};
    fs->pending_commands = xcalloc(1, sizeof *fs->pending_commands);
    arena_init(&fs->pending_commands->arena);
    while (client_claimable_next(fs->client, found.handle, &found))
        add(fs->pending_commands, &found);
}

void pending_commands_end(struct fs *fs)
{
    struct pending_commands *all = fs->pending_commands;
    struct pending_commands_path *p, *next;
    if (all == NULL)
        return;
    HASH_ITER(hh, all->paths, p, next)
    {
        HASH_DEL(all->paths, p);
        free(p);
    }
    arena_deinit(&all->arena);
    free(all);
    fs->pending_commands = NULL;
}

/* ---- Matching replayed requests ---- */

bool pending_commands_is_lock(const Hf__Command *command)
{
    return command->kind == LOCK_KIND_FLOCK || command->kind == LOCK_KIND_POSIX;
}

static bool same_lock(const Hf__Command *a, const Hf__Command *b)
{
    return a->op == b->op && a->kind == b->kind && a->mode == b->mode && a->start == b->start &&
           a->end_inverted == b->end_inverted && (a->wait_ms != 0) == (b->wait_ms != 0) &&
           a->agent == b->agent && bytes_equal(pack_bytes(a->owner), pack_bytes(b->owner));
}

struct pending_command *pending_commands_find_lock(struct fs *fs, const Hf__Command *command)
{
    struct pending_commands_path *p =
        fs->pending_commands != NULL
            ? path_find(fs->pending_commands, pack_bytes(command->paths[0]))
            : NULL;
    struct pending_command *c = NULL;
    if (p != NULL)
        TAILQ_FOREACH(c, &p->commands, link) {
            if (!c->claimed && same_lock(c->command, command))
                break;
        }
    return c;
}

void pending_commands_keep_times(struct fs *fs, Hf__Command *acquire)
{
    struct pending_commands_path *p =
        fs->pending_commands != NULL
            ? path_find(fs->pending_commands, pack_bytes(acquire->paths[0]))
            : NULL;
    const struct pending_command *c;
    if (p != NULL)
        TAILQ_FOREACH(c, &p->commands, link) {
            if (c->command->op != LOCK_OP_ACQUIRE ||
                !bytes_equal(pack_bytes(c->command->owner), pack_bytes(acquire->owner)))
                continue;
            acquire->ttl_ms = c->command->ttl_ms;
            acquire->lock_delay_ms = c->command->lock_delay_ms;
        }
}

/* Return whether `command` performs `op` on a name, with the destination `to` unless that is NULL.
 * Commands that the daemon sends in the background address a hold by its token (LOCK_F_ANYWHERE)
 * and never match. */
static bool does(const Hf__Command *command, uint32_t op, const char *to)
{
    bool by_name = !pending_commands_is_lock(command) && (command->flags & LOCK_F_ANYWHERE) == 0;
    bool has_same_destination =
        to == NULL ||
        (command->n_paths > 1 && bytes_equal(pack_bytes(command->paths[1]), bytes_str(to)));
    return command->op == op && by_name && has_same_destination;
}

struct pending_command *
pending_commands_find(struct fs *fs, uint32_t op, const char *path, const char *to)
{
    struct pending_commands_path *p =
        fs->pending_commands != NULL ? path_find(fs->pending_commands, bytes_str(path)) : NULL;
    struct pending_command *c = NULL;
    if (p != NULL)
        TAILQ_FOREACH(c, &p->commands, link) {
            if (!c->claimed && does(c->command, op, to))
                break;
        }
    return c;
}

int pending_commands_claim(
    struct fs *fs, struct pending_command *c, uint64_t timeout_ms, client_result_cb cb, void *arg)
{
    c->claimed = true;
    return client_claim(fs->client, c->handle, timeout_ms, cb, arg);
}

void pending_commands_each_unclaimed(struct fs *fs,
                                     void (*visit)(struct fs *fs, const Hf__Command *command))
{
    struct pending_commands_path *p, *next;
    struct pending_command *c;
    HASH_ITER(hh, fs->pending_commands->paths, p, next)
    {
        TAILQ_FOREACH(c, &p->commands, link) {
            if (!c->claimed)
                visit(fs, c->command);
        }
    }
}
