#include "fs/state/core/mount_state.h"

#include "fs/state/core/fs.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/proc.h"
#include "raftstore/base/suspend.h"
#include "raftstore/base/version.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define AHEAD 4096u

static void pack(const struct saved *s, struct buf *out)
{
    const struct mount_state *state =
        (const struct mount_state *)s; /* `saved` is the first member. */
    Saved__Mount m = SAVED__MOUNT__INIT;
    m.version = (char *)(uintptr_t)version_text();
    m.began_boot_ns = state->began_boot_ns;
    m.n_restarts = state->n_restarts;
    m.init = pack_binary(buf_bytes(&state->init));
    m.nonce = state->fs->namer.nonce;
    m.lock_owners = state->counters[MOUNT_STATE_LOCK_OWNERS].ahead;
    m.free_locks = state->counters[MOUNT_STATE_FREE_LOCKS].ahead;
    m.loss_unique = state->loss_unique;
    m.device = state->device;
    m.clock_offset_ns = suspend_offset_ns();
    m.addresses = (char *)(uintptr_t)state->fs->cluster;
    m.tls = state->fs->options->tls;
    m.socket_key = (char *)(uintptr_t)state->socket_key;
    m.notifiers = (uint32_t *)(uintptr_t)state->notifiers;
    while (m.n_notifiers < MOUNT_STATE_NOTIFIERS && state->notifiers[m.n_notifiers] != 0)
        m.n_notifiers++;
    pack_add(out, &m.base);
}

static const struct saved_type type = {.kind = SAVED_MOUNT, .pack = pack};

void mount_state_begin(struct fs *fs)
{
    fs->mount_state = (struct mount_state){
        .fs = fs, .began_boot_ns = clock_boot_ns(clock_system()), .pid = getppid()};
    fs->mount_state.counters[MOUNT_STATE_LOCK_OWNERS].now = &fs->n_lock_owners_made;
    fs->mount_state.counters[MOUNT_STATE_FREE_LOCKS].now = &fs->inodes.n_free_made;
    saved_begin(&fs->saved, &fs->mount_state.saved, &type, 0);
}

void mount_state_deinit(struct fs *fs)
{
    buf_deinit(&fs->mount_state.init);
}

void mount_state_check(struct fs *fs)
{
    for (int i = 0; i < MOUNT_STATE_COUNTERS; i++) {
        uint64_t now = *fs->mount_state.counters[i].now;
        if (now < fs->mount_state.counters[i].ahead)
            continue;
        fs->mount_state.counters[i].ahead = now + AHEAD;
        saved_changed(&fs->saved, &fs->mount_state.saved);
    }
}

void mount_state_set_notifier(struct fs *fs, pid_t thread_id)
{
    uint32_t *list = fs->mount_state.notifiers;
    if (list[0] == (uint32_t)thread_id)
        return;
    memmove(list + 1, list, (MOUNT_STATE_NOTIFIERS - 1) * sizeof list[0]);
    list[0] = (uint32_t)thread_id;
    saved_changed(&fs->saved, &fs->mount_state.saved);
}

/* Return whether a thread has SIGKILL pending.  This distinguishes a dead daemon's thread from a
 * process that has reused its ID. */
static bool is_killed(pid_t thread_id)
{
    return (proc_status_number((uint32_t)thread_id, "SigPnd", 16, 0) >> (SIGKILL - 1) & 1) != 0;
}

bool mount_state_had_notifier(const struct fs *fs, pid_t thread_id)
{
    for (size_t i = 0; i < MOUNT_STATE_NOTIFIERS && fs->mount_state.notifiers[i] != 0; i++)
        if (fs->mount_state.notifiers[i] == (uint32_t)thread_id)
            return is_killed(thread_id);
    return false;
}

void mount_state_note_loss(struct fs *fs)
{
    fs->mount_state.loss_unique = fs->fuse.newest_unique;
    saved_changed(&fs->saved, &fs->mount_state.saved);
}

void mount_state_note_lost_commands(struct fs *fs)
{
    if (fs->pending_commands != NULL && fs->lost_pending_commands)
        mount_state_note_loss(fs);
}

void mount_state_set_device(struct fs *fs, uint64_t device)
{
    fs->mount_state.device = device;
    saved_changed(&fs->saved, &fs->mount_state.saved);
}

void mount_state_set_init(struct fs *fs, struct bytes message)
{
    fs->mount_state.init.size = 0;
    buf_add(&fs->mount_state.init, message.data, message.size);
    saved_changed(&fs->saved, &fs->mount_state.saved);
}

static void set(struct fs *fs, uint64_t place, const Saved__Mount *m)
{
    struct mount_state *state = &fs->mount_state;
    state->began_boot_ns = m->began_boot_ns;
    state->n_restarts = m->n_restarts + 1;
    state->loss_unique = fs->fuse.newest_unique = m->loss_unique;
    buf_add(&state->init, m->init.data, m->init.len);
    fs->namer.nonce = m->nonce;
    fs->n_lock_owners_made = m->lock_owners;
    fs->inodes.n_free_made = m->free_locks;
    (void)snprintf(state->socket_key, sizeof state->socket_key, "%s", m->socket_key);
    for (size_t i = 0; i < m->n_notifiers && i < MOUNT_STATE_NOTIFIERS; i++)
        state->notifiers[i] = m->notifiers[i];
    state->device = m->device;
    state->saved.place = place;
}

uint64_t mount_state_clock_offset_ns(const struct records *records)
{
    uint64_t offset_ns = 0;
    for (struct record r = {0}; records_next(records, r.place, &r);) {
        if (r.kind != SAVED_MOUNT)
            continue;
        Saved__Mount *m = saved__mount__unpack(NULL, r.content.size, r.content.data);
        offset_ns = m != NULL ? m->clock_offset_ns : 0;
        saved__mount__free_unpacked(m, NULL);
    }
    return offset_ns;
}

int mount_state_restore(struct fs *fs)
{
    struct arena arena;
    struct record r = {0};
    const Saved__Mount *found = NULL;
    bool good = true;
    arena_init(&arena);
    while (good && records_next(fs->saved.records, r.place, &r)) {
        if (r.kind != SAVED_MOUNT)
            continue;
        const Saved__Mount *m =
            (const Saved__Mount *)pack_parse(&arena, &saved__mount__descriptor, r.content);
        good = m != NULL && m->init.len > 0 && found == NULL;
        if (good)
            set(fs, r.place, m);
        found = m;
    }
    arena_deinit(&arena);
    return good && found != NULL ? 0 : -EBADMSG;
}
