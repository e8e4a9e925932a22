#include "raftstore/replica/translate.h"

#include "raftstore/wire/pack.h"

#include <errno.h>

static void translate_limits(const Hf__Limits *in, struct lock_limits *ret)
{
    *ret = (struct lock_limits){0};
    if (in == NULL)
        return;
    ret->holds_max = in->holds_max;
    ret->holds_per_session_max = in->holds_per_session_max;
    ret->waiters_max = in->waiters_max;
    ret->sessions_max = in->sessions_max;
    ret->directories_max = in->directories_max;
    ret->files_max = in->files_max;
    ret->file_bytes_max = in->file_bytes_max;
    ret->user_sessions_max = in->user_sessions_max;
}

unsigned translate_paths_max(uint32_t op, uint32_t flags)
{
    return op == LOCK_OP_ACQUIRE && (flags & LOCK_F_ANY) != 0 ? LOCK_POOL_MAX : LOCK_PATHS_MAX;
}

void translate_limits_out(const struct lock_limits *in, Hf__Limits *ret)
{
    hf__limits__init(ret);
    ret->holds_max = in->holds_max;
    ret->holds_per_session_max = in->holds_per_session_max;
    ret->waiters_max = in->waiters_max;
    ret->sessions_max = in->sessions_max;
    ret->directories_max = in->directories_max;
    ret->files_max = in->files_max;
    ret->file_bytes_max = in->file_bytes_max;
    ret->user_sessions_max = in->user_sessions_max;
}

int translate_command(const Hf__Command *command, struct lock_command *ret)
{
    if (lock_op_info(command->op) == NULL ||
        command->n_paths > translate_paths_max(command->op, command->flags))
        return -EINVAL;
    *ret = (struct lock_command){
        .op = (enum lock_op)command->op,
        .flags = command->flags,
        .session_id = command->session_id,
        .seq = command->seq,
        .ack_seq = command->ack_seq,
        .n_paths = (unsigned)command->n_paths,
        .owner = pack_bytes(command->owner),
        .token = command->token,
        .mode = (enum lock_mode)command->mode,
        .kind = (enum lock_kind)command->kind,
        .start = command->start,
        .end = UINT64_MAX - command->end_inverted,
        .ttl_ms = command->ttl_ms,
        .wait_ms = command->wait_ms,
        .lock_delay_ms = command->lock_delay_ms,
        .agent = command->agent,
        .cancel_seq = command->cancel_seq,
        .note = pack_bytes(command->note),
        .host = pack_bytes(command->host),
        .pid = command->pid,
        .uid = command->uid,
        .gid = command->gid,
        .perm = command->perm,
        .term = command->term,
        .node_id = command->node_id,
        .epoch = command->epoch,
        .limit = command->limit,
        .count = command->count,
        .mtime_ns = command->mtime_ns,
        .level = command->level,
        .parent_id = command->parent_id,
        .parent2_id = command->parent2_id,
        .file_id = command->file_id,
        .replaced_token = command->replaced_token,
        .subject = pack_bytes(command->subject),
        .names = {pack_bytes(command->user), pack_bytes(command->program)},
        .job = command->job,
        .outcome = command->outcome,
        .run_ms = command->run_ms,
        .handover = command->handover,
        .adopter = pack_bytes(command->adopter),
        .request_id = pack_bytes(command->request_id),
        .target_session = command->target_session,
        .session_number = command->session_number,
        .after_seq = command->after_seq,
        .held_by = pack_bytes(command->held_by),
        .held_token = command->held_token,
        .known_index = command->known_index,
        .fences = pack_bytes(command->fences),
        .absent_owners = pack_bytes(command->absent_owners),
        .entry_id = command->entry_id,
        .entry2_id = command->entry2_id,
        .credentials = pack_bytes(command->credentials),
        .needs = command->needs,
        .wait_id = pack_bytes(command->wait_id),
        .ticket = command->ticket,
        .wait_ttl_ms = command->wait_ttl_ms,
        .cursor = command->cursor,
    };
    for (size_t i = 0; i < command->n_paths; i++)
        ret->paths[i] = pack_bytes(command->paths[i]);
    translate_limits(command->limits, &ret->limits);
    return 0;
}

void translate_effect(const struct lock_effect *effect,
                      uint64_t index,
                      uint64_t stamp_ns,
                      Hf__Event *ret)
{
    ret->index = index;
    ret->type = effect->type;
    ret->code = effect->code;
    ret->waited = effect->waited;
    ret->mode = effect->mode;
    ret->kind = effect->kind;
    ret->session_id = effect->session_id;
    ret->seq = effect->seq;
    ret->token = effect->token;
    ret->stamp_ns = stamp_ns;
    ret->deadline_ns = effect->deadline_ns;
    ret->ttl_ms = effect->ttl_ms;
    ret->start = effect->start;
    ret->end_inverted = UINT64_MAX - effect->end;
    ret->path = pack_binary(effect->path);
    ret->path2 = pack_binary(effect->path2);
    ret->owner = pack_binary(effect->owner);
    if (effect->type == LOCK_EFFECT_ENDED)
        ret->broken_by = pack_binary(effect->text);
    else
        ret->note = pack_binary(effect->text);
    ret->pid = effect->pid;
    ret->uid = effect->uid;
    ret->limit = effect->limit;
    ret->file_id = effect->file_id;
    ret->fencing_token = effect->fencing_token;
    ret->left = effect->left;
    ret->grant = effect->waited ? (Hf__Grant)effect->grant : HF__GRANT__GRANT_UNKNOWN;
}
