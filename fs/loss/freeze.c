#include "fs/loss/freeze.h"

#include "fs/core/fs.h"
#include "fs/saved/saved_fields.h"
#include "raftstore/wire/pack.h"

#include <signal.h>
#include <stdlib.h>

struct frozen {
    struct saved saved; /* Must be first. */
    struct process_id process;
    uint32_t uid;            /* The user who held the lock. */
    LIST_ENTRY(frozen) link; /* In fs.frozen. */
};

static void pack(const struct saved *s, struct buf *out)
{
    const struct frozen *f = (const struct frozen *)s;
    Saved__Frozen m = SAVED__FROZEN__INIT;
    Saved__Process process = saved_process(f->process);
    m.process = &process;
    m.uid = f->uid;
    pack_add(out, &m.base);
}

static const struct saved_type type = {.kind = SAVED_FROZEN, .pack = pack};

static void freeze(struct fs *fs, struct process_id process, uint32_t uid, uint64_t place)
{
    struct frozen *f = xcalloc(1, sizeof *f);
    f->process = process;
    f->uid = uid;
    LIST_INSERT_HEAD(&fs->frozen, f, link);
    saved_begin(&fs->saved, &f->saved, &type, place);
    signal_queue_send(&fs->signals, process, uid, SIGSTOP);
}

static bool is_frozen(const struct fs *fs, struct process_id process)
{
    const struct frozen *f;
    LIST_FOREACH(f, &fs->frozen, link) {
        if (process_equal(f->process, process))
            return true;
    }
    return false;
}

void freeze_process(struct fs *fs, struct process_id process, uint32_t uid)
{
    if (process.pid == 0 || is_frozen(fs, process))
        return;
    freeze(fs, process, uid, 0);
}

void freeze_signal_all(struct fs *fs, int number)
{
    const struct frozen *f;
    LIST_FOREACH(f, &fs->frozen, link) {
        signal_queue_send(&fs->signals, f->process, f->uid, number);
    }
    freeze_clear(fs);
}

void freeze_clear(struct fs *fs)
{
    struct frozen *f;
    while ((f = LIST_FIRST(&fs->frozen)) != NULL) {
        LIST_REMOVE(f, link);
        saved_end(&fs->saved, &f->saved);
        free(f);
    }
}

/* Restore a frozen process and stop it again. The previous daemon may have resumed it without
 * saving that, and the session's state is now unknown. */
static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    const Saved__Frozen *m = (const Saved__Frozen *)message;
    freeze(arg, saved_process_id(m->process), m->uid, place);
    return true;
}

void freeze_restore(struct fs *fs)
{
    saved_restore(&fs->saved, SAVED_FROZEN, &saved__frozen__descriptor, take, fs);
}
