#include "fs/host/saved/saved_compat.h"

#include "fs/host/saved/saved.h"
#include "raftstore/base/log.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"
#include "saved_locks.pb-c.h"

#include <errno.h>
#include <string.h>

/* Indexed by record kind.  NULL for records that are not protobuf messages. */
static const ProtobufCMessageDescriptor *const descriptors[] = {
    [SAVED_MOUNT] = &saved__mount__descriptor,
    [SAVED_REQUEST] = NULL,
    [SAVED_REPLY] = NULL,
    [SAVED_INODE] = &saved__inode__descriptor,
    [SAVED_HANDLE] = &saved__handle__descriptor,
    [SAVED_DIRECTORY] = &saved__directory__descriptor,
    [SAVED_LOCK_OWNER] = &saved__lock_owner__descriptor,
    [SAVED_LEASE] = &saved__lease__descriptor,
    [SAVED_FROZEN] = &saved__frozen__descriptor,
    [SAVED_FORGOTTEN] = NULL,
    [SAVED_TRIAL] = NULL,
    [SAVED_SESSION] = &saved__session__descriptor,
    [SAVED_CONTROL_VIEW] = &saved__control_view__descriptor,
    [SAVED_CONTROL_FILE] = &saved__control_file__descriptor,
    [SAVED_CONTROL_EVENTS] = &saved__control_events__descriptor,
    [SAVED_WATCHERS] = &saved__watchers__descriptor,
    [SAVED_REPORTED_PATH] = &saved__reported_path__descriptor,
    [SAVED_REQUEST_PROGRESS] = &saved__request_progress__descriptor,
    [SAVED_PENDING_KILL] = &saved__pending_kill__descriptor,
    [SAVED_RANGE] = &saved__lock_owner_range__descriptor,
    [SAVED_OBSOLETE_CALL] = NULL,
};

static_assert(sizeof descriptors / sizeof descriptors[0] == SAVED_KINDS_END);

/* Return false, and log the reason, if a version before 1.0.0 has served the mount last.  Every
 * daemon rewrites this record when it starts. */
static bool accepts_mount(const Saved__Mount *m)
{
    if (strncmp(m->version, "0.", strlen("0.")) != 0)
        return true;
    LOG_ERROR(
        "cannot resume a mount that is older than Holdfast 1.0.0; upgrade it to Holdfast 1.0.0 "
        "first, or unmount it and mount it again",
        "mount_version=%s", log_quote(bytes_str(m->version)));
    return false;
}

static bool keeps_lock(const Saved__LockOwner *m)
{
    if (!m->by_path)
        return true;
    LOG_ERROR("cannot keep a lock that was requested below feature level 4; close its file and "
              "repeat the upgrade, or unmount and mount again",
              "path=%s pid=%u", log_quote(pack_bytes(m->path)),
              m->process != NULL ? m->process->pid : 0);
    return false;
}

static bool keeps_inode_number(const Saved__Inode *m)
{
    if (m->narrow || m->kind == SAVED_WAIT_NODE) /* A wait node's record never sets `narrow`. */
        return true;
    LOG_ERROR("cannot keep the inode number of a file that was opened under Holdfast 0.2.0; to "
              "upgrade, unmount and mount again",
              "path=%s", log_quote(pack_bytes(m->path)));
    return false;
}

/* @is_lossless: also refuse a record that this version can restore only in part. */
static bool accepts(struct arena *arena, const struct record *record, bool is_lossless)
{
    bool is_known = record->kind < SAVED_KINDS_END;
    if (is_known && descriptors[record->kind] == NULL)
        return true;
    const ProtobufCMessage *m =
        is_known ? pack_parse(arena, descriptors[record->kind], record->content) : NULL;
    if (m == NULL) {
        LOG_ERROR("a saved record is corrupt or from a newer version", "kind=%u size=%zu",
                  record->kind, record->content.size);
        return false;
    }
    switch (record->kind) {
    case SAVED_MOUNT:
        return accepts_mount((const Saved__Mount *)m);
    case SAVED_LOCK_OWNER:
        return !is_lossless || keeps_lock((const Saved__LockOwner *)m);
    case SAVED_INODE:
        return !is_lossless || keeps_inode_number((const Saved__Inode *)m);
    default:
        return true;
    }
}

static int check(const struct records *r, bool is_lossless)
{
    struct arena arena;
    struct record at = {0};
    bool is_accepted = true;
    arena_init(&arena);
    while (is_accepted && records_next(r, at.place, &at)) {
        is_accepted = at.kind < SAVED_MOUNT || accepts(&arena, &at, is_lossless);
        arena_reset(&arena);
    }
    arena_deinit(&arena);
    return is_accepted ? 0 : -EBADMSG;
}

int saved_check_compat(const struct records *r)
{
    return check(r, false);
}

int saved_check_upgrade(const struct records *r)
{
    /* The version comes first, because any record of an older mount could hide that reason. */
    int result = check(r, false);
    return result < 0 ? result : check(r, true);
}
