/* The parts of `.holdfast/`; for control*.c only.
 *
 *     control.c          the directory: numbers, attributes, what is refused
 *     file.c     open files: reading a text
 *     status.c      texts for which the cluster is asked: status, sessions, members
 *     locks.c    the directory `locks`, and what is below it
 *     events.c   the event file
 *     control_record.c    what another daemon finds of it
 *     metrics.c  the metrics */
#ifndef HOLDFAST_FS_CONTROL_CONTROL_INTERNAL_H
#define HOLDFAST_FS_CONTROL_CONTROL_INTERNAL_H

#include "fs/control/control.h"
#include "fs/control/event_log.h"
#include "fs/core/subscriptions.h"
#include "raftstore/base/buf.h"
#include "raftstore/telemetry/process.h"

#define CONTROL_SESSION_EVENTS (CLIENT_SESSION_ENDED + 1)

/* Inodes of ours have bit 61 and neither of the two above it.  Directory ids count up from 1, holds and
 * free locks have bits 63 and 62: none of them is ever among these.  Bit 60: it is below `locks`. */
#define CONTROL_BIT       (UINT64_C(1) << 61)
#define CONTROL_VIEW_BIT  (UINT64_C(1) << 60)
#define CONTROL_NUMBER(f) (CONTROL_BIT + (uint64_t)(f)) /* Of the directory and its entries. */

/* The numbers above are FUSE node IDs.  st_ino and d_ino use the last 2^50 numbers below 2^53
 * instead, because JavaScript stores them as doubles.  That range has three parts: the entries of
 * `.holdfast`, the directories below `locks`, and the reports below `locks`. */
#define CONTROL_INO_FIRST (UINT64_C(7) << 50)
#define CONTROL_INO_PART(p, id)                                                                    \
    (CONTROL_INO_FIRST + (UINT64_C(1) << (p)) + (id) % (UINT64_C(1) << (p)))
#define CONTROL_INO(f)            (CONTROL_INO_FIRST + (uint64_t)(f))
#define CONTROL_INO_DIRECTORY(id) CONTROL_INO_PART(48, id)
#define CONTROL_INO_REPORT(id)    CONTROL_INO_PART(49, id)

struct control_page;

/* The kernel has numbers that are made of these, whichever version the daemon is of: they never change. */
enum control_file {
    CONTROL_DIRECTORY,
    CONTROL_STATUS,
    CONTROL_METRICS,
    CONTROL_EVENTS,
    CONTROL_SESSIONS,
    CONTROL_MEMBERS,
    CONTROL_LOCKS, /* The directory, and all below it. */
    CONTROL_FILES,
};

/* An open file. */
struct control_handle {
    struct saved saved; /* The first: see control_record.c. */
    uint64_t number;    /* Key, and the kernel's `fh`: `unique` of the request that opened it. */
    unsigned n_refs;    /* The kernel's, and one of each request under way. */
    struct control *control;
    enum control_file file;
    char *path;                /* LOCKS: of the lock or the directory; owned.  Else NULL. */
    struct control_page *page; /* LOCKS: of a directory, once it was read; owned. */
    struct buf text;           /* What reads at offsets behind 0 see: taken by the read at 0. */
    bool has_text;             /* It was taken. */
    uint64_t node;             /* FUSE node ID; 0 if the handle was opened by version 0.2.0. */
    struct snapshot *snapshot; /* NULL unless the handle is one of its readers. */
    fuse_req_t open_request;   /* Valid only while OPEN waits for snapshot_publish(). */
    int open_error; /* errno of the query in OPEN, until read(2) has returned it.  Not saved. */
    struct event_reader reader;   /* EVENTS. */
    struct fuse_pollhandle *poll; /* EVENTS: wants to be woken; NULL: nobody does. Owned. */
    uint64_t poll_number;         /* The kernel's, of the last that did. */
    UT_hash_handle hh;            /* Of control.handles. */
};

struct control_events {
    struct saved saved; /* The first.  While it is active. */
    struct event_log log;
    unsigned n_open; /* Handles. */
    bool active;     /* Somebody has it open, or had a moment ago: the log is kept. */
    struct follower follower;
    uv_timer_t linger; /* Runs between the last close and the end of the log. */
    uint64_t time_ms;  /* Wall clock, of the last line. */
    uint64_t n_lines;  /* All that there were. */
};

/* An inode below `locks`. */
struct control_view {
    struct saved saved; /* The first. */
    uint64_t number;    /* Key. */
    char *key;        /* Owned: its path, with a slash behind that of a directory; the other key. */
    struct stat attr; /* As last told. */
    struct snapshot snapshot;
    uint64_t n_lookups; /* What the kernel will forget in the end. */
    UT_hash_handle hh;
    UT_hash_handle hh_key;
};

struct control {
    struct fs *fs;
    uint64_t begin_wall_ms;
    struct process_stats process;      /* As last written down. */
    struct control_handle *handles;    /* uthash, by number. */
    struct control_view *views;        /* What the kernel knows below `locks`: uthash, by number, */
    struct control_view *views_by_key; /* and by path. */
    uint64_t n_views_made;
    struct snapshot snapshots[CONTROL_FILES];
    struct control_events events;
    uint64_t session_id; /* Our last one; 0 = there was none. */
    uint64_t term;       /* Of the node that we asked last; 0 = none has answered. */
    uint64_t index;      /* Applied there. */
    uint64_t n_session_events[CONTROL_SESSION_EVENTS];
    uint64_t n_leases_lost;
    uint64_t n_locks_lost[2]; /* By enum locker_kind. */
    bool closed;
};

/* What this mount holds and waits for. */
struct control_counts {
    uint64_t leases;
    uint64_t locks[2]; /* By enum locker_kind: owners with holds. */
    uint64_t waiting;
};
struct control_counts control_count(struct fs *fs);

/* "none", "open", "jeopardy" or "lost". */
extern const char *const control_session_states[4];
unsigned control_session_state(const struct client_info *info);

/* Time left until an own deadline. */
uint64_t control_left_ns(uint64_t deadline_boot_ns);

uint64_t control_wall_ms(void);

/* file.c.  @path: of a lock or a directory below `locks`, taken over; else NULL. */
void control_open(fuse_req_t req, fuse_ino_t node, enum control_file file, char *path);
/* Complete an OPEN that waits for the file's text.  @req is NULL if the request was interrupted.
 * @error: 0, or a positive errno. */
void control_open_done(fuse_req_t req, struct control_handle *h, const struct buf *text, int error);
void control_read(fuse_req_t req, struct control_handle *h, size_t size, off_t off);
void control_release(fuse_req_t req, struct control_handle *h);
void control_handle_unref(struct control_handle *h);
/* Something of it was changed. */
void control_handle_changed(struct control_handle *h);
/* @path: taken over. */
struct control_handle *
control_handle_new(struct control *c, uint64_t number, enum control_file file, char *path);
void control_reply_text(fuse_req_t req, const struct buf *text, size_t size, off_t off);

/* status.c: make the text of a file, answer the read from it. */
void control_ask(fuse_req_t req, struct control_handle *h, size_t size, off_t off);

/* Generate the text of a file and pass it to control_open_done(). */
void control_ask_for_open(fuse_req_t req, struct control_handle *h);

/* locks.c */
/* Return the snapshot of FUSE node @node, or NULL if it is a directory, `events` or unknown. */
struct snapshot *control_snapshot(struct control *c, fuse_ino_t node);
void control_locks_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void control_locks_forget(struct control *c, fuse_ino_t number, uint64_t n_lookups);
void control_locks_free(struct control *c);
void control_locks_readdir(fuse_req_t req, struct control_handle *h, size_t size, off_t off);
void control_locks_page_free(struct control_page *p);
/* The path that an inode stands for, to be freed; NULL: the kernel knows none of that number. */
char *control_locks_path(const struct control *c, fuse_ino_t number);
/* Its attributes as last looked up.  Return: false: likewise. */
bool control_locks_stat(const struct control *c, fuse_ino_t number, struct stat *ret_stat);

/* @key: taken over. */
struct control_view *control_view_new(struct control *c, uint64_t number, char *key);

/* control_record.c */
extern const struct saved_type control_view_saved_type;
extern const struct saved_type control_handle_saved_type;
extern const struct saved_type control_events_saved_type;

/* events.c */
void control_events_init(struct control *c);
void control_events_close(struct control *c);
void control_events_opened(struct control *c);
/* Follow what happens, until LINGER_MS behind the last close. */
void control_events_begin(struct control *c);
void control_events_closed(struct control *c, struct control_handle *h);
void control_events_read(fuse_req_t req, struct control_handle *h, size_t size, off_t off);
void control_events_poll(fuse_req_t req, struct control_handle *h, struct fuse_pollhandle *poll);

#endif
