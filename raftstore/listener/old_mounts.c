/* Protect mounts older than 0.3.0, which have no directory ids (LOCK_LEVEL_IDENTITY), from
 * directory renames.
 *
 * Such a mount keeps using a directory's old path after another host renames it, so two hosts could
 * each lock what they take to be the same name.  The replicated state does not record the version
 * of a client, so the leader decides from its own connections. */
#include "raftstore/base/log.h"
#include "raftstore/listener/listener_internal.h"
#include "raftstore/lock/resolve.h"

#include <stdio.h>
#include <string.h>

#define MOUNT_AGENT     "mount.holdfast"
#define LOG_INTERVAL_MS UINT64_C(10000)

void old_mount_note_hello(struct conn *c, const Hf__ClientHello *hello)
{
    c->is_old_mount = hello->level < LOCK_LEVEL_IDENTITY &&
                      strncmp(hello->agent, MOUNT_AGENT, sizeof MOUNT_AGENT - 1) == 0;
    if (c->is_old_mount)
        (void)snprintf(c->old_mount_host, sizeof c->old_mount_host, "%s", hello->host);
}

/* Return the connection of a mount older than 0.3.0 other than the caller, or NULL. Sessions are
 * compared too, because a caller that has just reconnected may still have its previous connection
 * in the list. */
static const struct conn *find_other_old_mount(const struct conn *caller)
{
    const struct conn *c;
    TAILQ_FOREACH(c, &caller->listener->conns, link) {
        if (c->is_old_mount && c != caller && c->session_id != caller->session_id)
            return c;
    }
    return NULL;
}

/* Return true if `command` renames a directory.
 *
 * @ret_path: the current path of the source; it may point into `storage`. */
static bool renames_directory(const struct lock_table *table,
                              const struct lock_command *command,
                              struct lock_resolved *storage,
                              struct bytes *ret_path)
{
    struct lock_hold_view hold;
    if (command->n_paths != 2 || lock_resolve(table, command, storage, &command) != LOCK_OK)
        return false;
    bool by_token = command->token != 0 && (command->flags & LOCK_F_ANYWHERE) != 0;
    if (!by_token || !lock_find_token(table, command->token, &hold, ret_path))
        *ret_path = command->paths[0];
    /* A lease taken with mkdir and still empty counts as a lock, not a directory. Older mounts
     * handle the rename of a lock correctly. */
    return lock_lookup(table, *ret_path).type == LOCK_NODE_DIRECTORY;
}

static void log_refusal(struct listener *l, const struct conn *old_mount, struct bytes path)
{
    uint64_t now_ms = clock_mono_ns(l->config.clock) / NS_PER_MS;
    if (now_ms < l->old_mount_log_due_ms)
        return;
    l->old_mount_log_due_ms = now_ms + LOG_INTERVAL_MS;
    LOG_WARN("directory rename refused while an older mount is connected; upgrade that host",
             "host=%s path=%s", log_quote(bytes_str(old_mount->old_mount_host)), log_quote(path));
}

enum old_mount_verdict old_mount_check(struct conn *caller, const struct lock_command *command)
{
    struct listener *l = caller->listener;
    if (command->op != LOCK_OP_RENAME || l->config.level(l->config.arg) < LOCK_LEVEL_IDENTITY)
        return OLD_MOUNT_ALLOW;
    struct access_state state = l->config.state(l->config.arg);
    if (!state.leads || lock_is_repeated(state.table, command->session_id, command->seq))
        return OLD_MOUNT_ALLOW;
    struct lock_resolved storage;
    struct bytes path;
    if (state.ready && !renames_directory(state.table, command, &storage, &path))
        return OLD_MOUNT_ALLOW;
    const struct conn *old_mount = find_other_old_mount(caller);
    if (old_mount == NULL)
        return OLD_MOUNT_ALLOW;
    /* A new leader may not yet have applied the entry that created the rename's source, or an
     * earlier attempt of this command. */
    if (!state.ready)
        return OLD_MOUNT_RETRY;
    log_refusal(l, old_mount, path);
    return OLD_MOUNT_REFUSE;
}
