/* The file `.holdfast/events`.
 *
 * While the file is open, the mount subscribes to all events of the cluster. Each event becomes a
 * line of the log (event_log.h), as do local changes to the session and lost holds. The log starts
 * at the first open and is discarded LINGER_MS after the last close, so a script that reopens the
 * file misses nothing. Until then st_size, which `tail -f` watches, is the end of the log and only
 * grows. poll(2) wakes immediately.  A reader gets only the lines about names that it may list. */
#include "fs/report/control/control_internal.h"

#include "fs/locks/flock/lock_owner.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/credentials.h"
#include "raftstore/base/fields.h"
#include "raftstore/wire/event_line.h"

#include <poll.h>
#include <stdlib.h>

#define LINGER_MS 5000u

static struct control *of_follower(struct subscriber *f)
{
    return (struct control *)((char *)f - offsetof(struct control, events.subscriber));
}

/* ---- Lines ------------------------------------------------------------------------------ */

static void set_wants_wakeup(struct control_handle *h, bool wants_wakeup)
{
    if (wants_wakeup && !h->wants_wakeup)
        LIST_INSERT_HEAD(&h->control->events.pollers, h, in_pollers);
    if (!wants_wakeup && h->wants_wakeup)
        LIST_REMOVE(h, in_pollers);
    h->wants_wakeup = wants_wakeup;
}

/* @modes: decide who may see the line; empty = every user. */
static void add_line(struct control *c, const struct buf *line, struct bytes modes)
{
    struct control_handle *h;
    event_log_add(&c->events.log, buf_bytes(line));
    event_log_guard(&c->events.log, line->size, modes);
    c->events.time_ms = control_wall_ms();
    c->events.n_lines++;
    saved_changed(&c->fs->saved, &c->events.saved);
    while ((h = LIST_FIRST(&c->events.pollers)) != NULL) {
        fs_notify_poll(c->fs, h->poll_number);
        set_wants_wakeup(h, false); /* The kernel polls again before the caller blocks again. */
    }
}

static void begin_line(struct buf *line, const char *event)
{
    field_time(line, "time", control_wall_ms());
    field_text(line, "event", event);
}

/* Finish and append a line that this mount generated, and free the buffer. */
static void end_line(struct control *c, struct buf *line, struct bytes modes)
{
    field_text(line, "from", "mount");
    field_end(line);
    add_line(c, line, modes);
    buf_deinit(line);
}

static void on_event(struct subscriber *f, const Hf__Event *event)
{
    struct buf line = BUF_INIT, modes = BUF_INIT;
    Hf__Event shown = *event;
    if (!event_reason_is_public(event)) /* All users who may list the lock read the same line. */
        shown.break_reason.len = 0;
    event_line(&shown, &line);
    buf_add(&modes, event->modes.data, event->modes.len);
    buf_add(&modes, event->modes2.data, event->modes2.len);
    add_line(of_follower(f), &line, buf_bytes(&modes));
    buf_deinit(&modes);
    buf_deinit(&line);
}

static void on_news(struct subscriber *f, enum subscriptions_status news, uint64_t index)
{
    struct buf line = BUF_INIT;
    begin_line(&line, news == SUBSCRIPTIONS_BEGUN ? "following" : "missed");
    if (news == SUBSCRIPTIONS_BEGUN)
        field_u64(&line, "index", index);
    end_line(of_follower(f), &line, (struct bytes){});
}

void control_session(struct fs *fs, enum client_session_event event)
{
    static const char *const names[CONTROL_SESSION_EVENTS] = {
        [CLIENT_SESSION_OPENED] = "session-opened",
        [CLIENT_SESSION_JEOPARDY] = "session-jeopardy",
        [CLIENT_SESSION_SAFE] = "session-safe",
        [CLIENT_SESSION_LOST] = "session-lost",
        [CLIENT_SESSION_RESUMED] = "session-resumed",
        [CLIENT_SESSION_ENDED] = "session-ended",
    };
    struct control *c = fs->control;
    struct client_info info = client_info(fs->client);
    c->n_session_events[event]++;
    if (info.session_id != 0)
        c->session_id = info.session_id;
    if (!c->events.active)
        return;
    struct buf line = BUF_INIT;
    begin_line(&line, names[event]);
    field_u64(&line, "session", c->session_id);
    field_u64(&line, "remaining_ms", control_left_ns(info.session_deadline_boot_ns) / NS_PER_MS);
    end_line(c, &line, (struct bytes){});
}

/* Write the modes of the directories above a lost lock, as the mount last saw them.  A directory that
 * it has forgotten counts as private to the holder.  Return: their size. */
static size_t write_modes(const struct fs *fs, const char *path, uid_t uid, uint8_t *out)
{
    uint8_t *end = out;
    for (const char *at = path; at != nullptr && path[0] != '/'; at = strchr(at + 1, '/')) {
        char *name = xasprintf("%.*s", (int)(at - path), path);
        const struct inode *d = inode_directory_at(&fs->inodes, name);
        end = d != nullptr ? modes_add(end, d->uid, d->gid, d->perm | MODES_DIRECTORY)
                           : modes_add(end, uid, 0, 0700 | MODES_DIRECTORY);
        free(name);
    }
    return (size_t)(end - out);
}

static void add_lost(struct control *c,
                     const char *path,
                     const char *owner,
                     uint64_t token,
                     const char *kind,
                     struct process_id process,
                     uid_t uid)
{
    struct buf line = BUF_INIT;
    if (!c->events.active)
        return;
    begin_line(&line, "lost");
    field_text(&line, "path", path);
    if (owner != NULL)
        field_text(&line, "owner", owner);
    field_u64(&line, "token", token);
    field_text(&line, "kind", kind);
    field_u64(&line, "session", c->session_id);
    field_u64(&line, "pid", process.pid);
    field_u64(&line, "uid", uid);
    uint8_t *modes = xmalloc((strlen(path) + 1) * MODES_ENTRY_BYTES);
    end_line(c, &line, bytes_of(modes, write_modes(c->fs, path, uid, modes)));
    free(modes);
}

void control_lease_lost(struct fs *fs, const struct lease *h, const char *path)
{
    struct process_id process = h->n_successors > 0 ? h->successors[0] : (struct process_id){0, 0};
    fs->control->n_leases_lost++;
    add_lost(fs->control, path, NULL, h->token, "lease", process, h->uid);
}

void control_lock_lost(struct fs *fs, const struct lock_owner *l)
{
    fs->control->n_locks_lost[l->kind]++;
    add_lost(fs->control, l->path, l->text, l->token,
             l->kind == LOCK_OWNER_FLOCK ? "flock" : "fcntl", l->process, l->uid);
}

/* ---- Open, read, wait, close ------------------------------------------------------------ */

static void on_linger(uv_timer_t *timer)
{
    struct control *c = timer->data;
    subscriptions_stop(&c->fs->subscriptions, &c->events.subscriber);
    event_log_clear(&c->events.log);
    c->events.active = false;
    saved_end(&c->fs->saved, &c->events.saved);
}

void control_events_init(struct control *c)
{
    struct control_events *e = &c->events;
    event_log_init(&e->log);
    e->subscriber.on_event = on_event;
    e->subscriber.on_news = on_news;
    e->time_ms = c->begin_wall_ms;
    (void)uv_timer_init(c->fs->loop, &e->linger); /* Never fails. */
    e->linger.data = c;
}

void control_events_begin(struct control *c)
{
    struct control_events *e = &c->events;
    subscriptions_start(&c->fs->subscriptions, &e->subscriber, "");
    e->active = true;
    saved_begin(&c->fs->saved, &e->saved, &control_events_saved_type, 0);
    (void)uv_timer_start(&e->linger, on_linger, LINGER_MS, 0); /* Never fails. */
}

void control_events_opened(struct control *c)
{
    struct control_events *e = &c->events;
    e->n_open++;
    if (c->closed)
        return;
    if (!e->active)
        control_events_begin(c);
    (void)uv_timer_stop(&e->linger); /* Never fails. */
}

void control_events_closed(struct control *c, struct control_handle *h)
{
    struct control_events *e = &c->events;
    set_wants_wakeup(h, false);
    event_reader_deinit(&h->reader);
    if (--e->n_open == 0 && !c->closed)
        (void)uv_timer_start(&e->linger, on_linger, LINGER_MS, 0); /* Never fails. */
}

void control_events_close(struct control *c)
{
    subscriptions_stop(&c->fs->subscriptions, &c->events.subscriber);
    uv_close((uv_handle_t *)&c->events.linger, NULL);
}

void control_events_read(fuse_req_t req, struct control_handle *h, size_t size, off_t off)
{
    struct buf out = BUF_INIT;
    event_log_read(&h->control->events.log, &h->reader, off > 0 ? (uint64_t)off : 0, size,
                   control_wall_ms(), &out);
    control_handle_changed(h);
    (void)fs_reply_buf(req, (const char *)out.data, out.size);
    buf_deinit(&out);
}

void control_events_poll(fuse_req_t req, struct control_handle *h, bool wants_wakeup)
{
    bool more = event_log_has_more(&h->control->events.log, &h->reader);
    if (wants_wakeup) {
        set_wants_wakeup(h, true);
        h->poll_number = h->control->fs->fuse.current.poll_number;
        control_handle_changed(h);
    }
    (void)fs_reply_poll(req, more ? POLLIN | POLLRDNORM : 0);
}
