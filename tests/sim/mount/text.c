/* The text of leases, and what a descriptor reads, on a default mount.
 *
 * A process remembers what it has written to its lease.  That text must be what a lock file reads
 * back, and what the file contains after a rename, a lock or a long write has ended the lease. */
#include "tests/sim/mount/process.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

static bool is_report(struct bytes text)
{
    return text.size > 6 && memcmp(text.data, "owner=", 6) == 0;
}

static struct bytes own_text(const struct process *p)
{
    return bytes_of(p->lease_text.data, p->lease_text.size);
}

/* ---- The process's record ------------------------------------------------------------------ */

void process_begin_text(struct process *p, fuse_ino_t ino)
{
    if (!p->mount->options.files)
        p->lease_text = (struct lease_text){.file_id = ino - LEASE_INODE};
}

/* Return true if only the process has changed its lease, and only with text. */
static bool knows_text(const struct process *p)
{
    return p->lease_text.file_id != 0 && p->has_lease && !process_may_be_pinned(p) &&
           p->broken_ns == 0;
}

void process_wrote_text(struct process *p, const struct answer *a)
{
    struct lease_text *t = &p->lease_text;
    const struct message *m = a->request;
    size_t end = (size_t)m->off + m->size;
    if (a->error == ETIMEDOUT || a->error == EIO)
        t->file_id = 0;
    if (a->error != 0 || p->state != LEASE)
        return;
    message_copy_text(m, t->data + m->off);
    t->size = end > t->size ? end : t->size;
}

void mount_on_file_changed(struct mount *m, uint64_t file_id)
{
    for (struct process *p = m->processes; p < m->processes + MOUNT_PROCESSES; p++) {
        if (p->lease_text.file_id == file_id)
            p->lease_text.file_id = 0;
    }
}

/* ---- Checks -------------------------------------------------------------------------------- */

void process_check_saved(struct process *p, const char *what)
{
    const struct lease_text *t = &p->lease_text;
    if (!knows_text(p) || t->size == 0)
        return;
    p->mount->counts.saved++;
    if (!world_file_was_stored(p->mount->site.world, t->file_id, own_text(p), p->call.since_index))
        process_fail(p, "%s succeeds, but leaves no file with the %zu bytes written to the lease",
                     what, t->size);
}

static void check_lease_read(struct process *p, struct bytes text)
{
    const struct lease_text *t = &p->lease_text;
    bool has_text = t->size > 0 && (p->is_lock_file || (t->may_be_stored && !is_report(text)));
    if (!p->has_lease || process_may_have_lost(p))
        return;
    if ((p->is_pinned || (knows_text(p) && !has_text)) && !is_report(text))
        process_fail(p, "it reads %zu bytes from its lease, and not the report", text.size);
    if (knows_text(p) && has_text && !bytes_equal(text, own_text(p)))
        process_fail(p, "it reads %zu bytes from its lock file, and not the %zu that it wrote",
                     text.size, t->size);
    p->mount->counts.read_back += knows_text(p) && has_text;
}

/* @file_id: the descriptor's file when the call began, or 0. */
static void check_report(const struct process *p, uint64_t file_id)
{
    const struct world *w = p->mount->site.world;
    if (p->mount->options.files)
        return;
    if (p->state == LOCKS && p->call.had_locks && !p->may_inherit && !process_may_have_lost(p))
        process_fail(p, "it reads the report of a file that it has locked");
    if (file_id != 0 && world_file_always_had_contents(w, file_id, p->call.since_index))
        process_fail(p, "it reads a report, although file %llu has contents",
                     (unsigned long long)file_id);
}

void process_check_read(struct process *p, uint64_t file_id, struct bytes text)
{
    struct world *w = p->mount->site.world;
    if (p->state == LEASE && !p->mount->options.files)
        check_lease_read(p, text);
    if (is_report(text)) {
        check_report(p, file_id);
        return;
    }
    if (file_id != 0 && !world_file_had_text(w, file_id, text, p->call.since_index))
        process_fail(p, "it reads %zu bytes that are not the contents of file %llu", text.size,
                     (unsigned long long)file_id);
    if (file_id == 0 && process_file_id(p, &p->files[0]) == 0 &&
        process_file_is_at(p, &p->files[0], p->path))
        world_was_read(w, world_path(p->path), text, p->call.since_index);
}
