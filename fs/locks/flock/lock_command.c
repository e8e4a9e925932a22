#include "fs/locks/flock/lock_command.h"

#include "fs/locks/cluster/pending_commands.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

void lock_command_fill(Hf__Command *command,
                       ProtobufCBinaryData *path,
                       const struct lock_owner *l,
                       uint32_t op,
                       uint64_t start,
                       uint64_t end)
{
    hf__command__init(command);
    const struct fs *fs = l->file->fs;
    struct target target = lock_owner_target(l);
    target_command(&target, command, path);
    command->op = op;
    /* Choose what to lock if the open file has been removed. A lock on the name falls back to the
     * name. The removed file itself can be locked only with `-o files`, because other programs rely
     * on the lock's name. */
    if (command->file_id != 0)
        command->flags = l->scope == SCOPE_FILE_OR_NAME ? LOCK_F_OR_NAME
                         : fs->options->files           ? LOCK_F_REMOVED
                                                        : 0;
    command->owner = pack_binary(bytes_str(l->text));
    command->kind = l->kind == LOCK_OWNER_FLOCK ? LOCK_KIND_FLOCK : LOCK_KIND_POSIX;
    command->start = start;
    command->end_inverted = UINT64_MAX - end;
}

/* Return the ID under which the cluster's deadlock detection tracks this waiter: its thread. A
 * process or open file would be wrong: it can hold a lock in one thread and wait in another, which
 * is not a deadlock because the first thread can still unlock. As on Linux, flock requests get no
 * deadlock detection. */
uint64_t lock_request_agent(const struct lock_request *r)
{
    uint32_t thread = (uint32_t)r->request.caller.pid;
    if (r->want.kind == LOCK_OWNER_FLOCK)
        return 0;
    if (thread == 0) /* The caller is outside the daemon's PID namespace. */
        return r->lock_owner->kernel_owner;
    /* Include the start time, because thread IDs are reused. */
    return r->process.start << 32 | thread;
}

bool lock_request_was_sent(const struct lock_request *r, bool waits)
{
    struct fs *fs = lock_request_fs(r);
    bool unlocks = r->want.mode == RANGE_NONE;
    Hf__Command command;
    ProtobufCBinaryData path;
    if (fs->pending_commands == NULL)
        return false;
    lock_command_fill(&command, &path, r->lock_owner, unlocks ? LOCK_OP_RELEASE : LOCK_OP_ACQUIRE,
                      r->want.start, r->want.end);
    if (!unlocks) {
        command.mode = (uint32_t)r->want.mode;
        command.agent = lock_request_agent(r);
    }
    command.wait_ms = waits ? UINT64_MAX : 0;
    return pending_commands_find_lock(fs, &command) != NULL;
}

bool lock_request_was_begun(const struct lock_request *r)
{
    return lock_request_was_sent(r, false) || lock_request_was_sent(r, r->want.sleep);
}
