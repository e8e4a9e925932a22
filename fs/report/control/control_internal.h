/* Declarations shared by the files that implement the control directory `.holdfast/`.
 *
 *     control.c         the directory's state; fs/calls/ops/control_ops.c routes the requests
 *     file.c            opening and reading files
 *     status.c          files that need a query: status, sessions, members, lock reports
 *     locks.c           the `locks` subtree
 *     events.c          the `events` file
 *     control_saved.c  state saved for a restarted daemon
 *     metrics.c         the `metrics` file */
#ifndef HOLDFAST_FS_REPORT_CONTROL_CONTROL_INTERNAL_H
#define HOLDFAST_FS_REPORT_CONTROL_CONTROL_INTERNAL_H

#include "fs/locks/file/listing.h"
#include "fs/report/control/control.h"
#include "fs/report/control/event_log.h"
#include "fs/state/core/subscriptions.h"
#include "raftstore/base/buf.h"
#include "raftstore/telemetry/lock_losses.h"
#include "raftstore/telemetry/process.h"

#define CONTROL_SESSION_EVENTS (CLIENT_SESSION_ENDED + 1)

/* The FUSE node IDs in `.holdfast/` have bit 61 set and bits 62 and 63 clear. They cannot collide
 * with those of directories, which count up from 1, of leases (bit 63) or of other files (bit 62).
 * Bit 60 marks the inodes below `.holdfast/locks`. */
#define CONTROL_BIT      (UINT64_C(1) << 61)
#define CONTROL_VIEW_BIT (UINT64_C(1) << 60)
/* FUSE node ID of `.holdfast` or of one of its entries. */
#define CONTROL_NUMBER(f) (CONTROL_BIT + (uint64_t)(f))

/* The inode numbers reported in st_ino and d_ino.  Unlike FUSE node IDs, they are among the last
 * 2^50 numbers below 2^53, because JavaScript stores them as doubles.  That range has three parts:
 * the entries of `.holdfast`, the directories below `locks`, and the reports below `locks`. */
#define CONTROL_INO_FIRST (UINT64_C(7) << 50)
#define CONTROL_INO_PART(p, id)                                                                    \
    (CONTROL_INO_FIRST + (UINT64_C(1) << (p)) + (id) % (UINT64_C(1) << (p)))
#define CONTROL_INO(f)            (CONTROL_INO_FIRST + (uint64_t)(f))
#define CONTROL_INO_DIRECTORY(id) CONTROL_INO_PART(48, id)
#define CONTROL_INO_REPORT(id)    CONTROL_INO_PART(49, id)

/* The kernel keeps inode numbers derived from these values across live upgrades, so they must never
 * change. */
enum control_file {
    CONTROL_DIRECTORY,
    CONTROL_STATUS,
    CONTROL_METRICS,
    CONTROL_EVENTS,
    CONTROL_SESSIONS,
    CONTROL_MEMBERS,
    CONTROL_LOCKS, /* The `locks` directory and everything below it. */
    CONTROL_FILES,
};

/* The text that the open handles of an inode share.  Only the record of the first reader contains
 * it, so that an open does not save a copy for every reader. */
struct control_text {
    struct report_snapshot snapshot; /* Must be first. */
    LIST_HEAD(, control_handle) readers;
    unsigned n_ordinary; /* The readers other than root and the mount's owner. */
};

/* An open file or directory in `.holdfast/`. */
struct control_handle {
    struct saved saved; /* Must be first: control_saved.c casts it to the handle. */
    uint64_t number;    /* Hash key and FUSE `fh`: the `unique` ID of the opening request. */
    unsigned n_refs;    /* One for the kernel, and one for each request in flight. */
    struct control *control;
    enum control_file file;
    /* For an entry below `.holdfast/locks`: the path in the mount that it describes. Owned; NULL
     * for other files. */
    char *path;
    struct user_charge charge; /* Counts `text` or `listing`. */
    struct listing listing;    /* For a directory below `.holdfast/locks`. */
    struct buf text;    /* Content captured by the read at offset 0, and served to later offsets. */
    bool has_text;      /* `text` is valid. */
    bool has_lost_text; /* A previous daemon may have served a text that was too large to save. */
    uint64_t node;      /* FUSE node ID; 0 if the handle was opened by version 0.2.0. */
    /* The copy of the file's text that serves sendfile(2) and splice(2), shared by the inode's open
     * handles; NULL if this handle does not use it. */
    struct report_snapshot *snapshot;
    LIST_ENTRY(control_handle) in_readers; /* While `snapshot` is set. */
    /* The FUSE OPEN request whose reply is delayed until report_snapshot_publish() has given the
     * kernel the file's size. Invalid at other times. */
    fuse_req_t open_request;
    /* errno of the cluster query that failed during open(2), or 0. The next read(2) returns and
     * clears it. Not saved across a daemon restart. */
    int open_error;
    struct event_reader reader; /* Read position in `.holdfast/events`. */
    /* For `.holdfast/events`: a caller may be blocked in poll(2). */
    bool wants_wakeup;
    LIST_ENTRY(control_handle) in_pollers; /* While `wants_wakeup` is set. */
    uint64_t poll_number;                  /* The kernel's handle of the most recent poller. */
    UT_hash_handle hh;                     /* In control.handles. */
};

struct control_events {
    /* Must be first. The record for a restarted daemon exists only while events are recorded. */
    struct saved saved;
    struct event_log log;
    LIST_HEAD(, control_handle) pollers; /* The handles that the next line wakes. */
    unsigned n_open;                     /* Number of open handles. */
    /* Events are being recorded, because `.holdfast/events` is open or was closed recently. */
    bool active;
    struct subscriber subscriber;
    /* Discards the event log a few seconds after the last reader closes the file. */
    uv_timer_t linger;
    uint64_t time_ms; /* Wall-clock time of the last line. */
    uint64_t n_lines; /* Total number of lines written. */
};

/* An inode below `.holdfast/locks`, the read-only tree that shows each lock's holders. */
struct control_view {
    struct saved saved; /* Must be first. */
    uint64_t number;    /* FUSE node ID; the key of control.views. */
    char *key;          /* The path, with a trailing slash for a directory. Owned. */
    struct stat attr;   /* Attributes from the last lookup. */
    struct control_text text;
    uint64_t n_lookups; /* The kernel's lookup count. */
    UT_hash_handle hh;
    UT_hash_handle hh_key;
};

struct control {
    struct fs *fs;
    uint64_t begin_wall_ms;
    struct process_stats process;      /* The daemon's resource usage, as last sampled. */
    struct control_handle *handles;    /* Hash table by number. */
    struct control_view *views;        /* The inodes below `locks`: hash table by number. */
    struct control_view *views_by_key; /* The inodes below `locks`: hash table by `key`. */
    uint64_t n_views_made;
    unsigned n_views_lowest; /* See fs/report/watch/unused_names.h. */
    struct control_text texts[CONTROL_FILES];
    bool are_totals_public; /* The node last reported that every user may list every lock. */
    struct control_events events;
    uint64_t session_id; /* The mount's most recent session; 0 if none. */
    uint64_t term;       /* Raft term in a node's last response to a status query; 0 if none. */
    uint64_t index;      /* Applied Raft log index in a node's last response to a status query. */
    uint64_t n_session_events[CONTROL_SESSION_EVENTS];
    uint64_t n_leases_lost;
    uint64_t n_locks_lost[2]; /* Indexed by enum lock_owner_kind. */
    struct lock_losses losses;
    bool closed;
};

/* The numbers of this mount's holds and waiters. */
struct control_counts {
    uint64_t leases;
    /* Number of flock and fcntl owners that hold a lock, indexed by enum lock_owner_kind. */
    uint64_t locks[2];
    uint64_t waiting;
};
struct control_counts control_count(struct fs *fs);

/* Session state names, indexed by control_session_state(). */
extern const char *const control_session_states[4];
unsigned control_session_state(const struct client_info *info);

/* Return the time until a CLOCK_BOOTTIME deadline, or 0 if it has passed. */
uint64_t control_left_ns(uint64_t deadline_boot_ns);

uint64_t control_wall_ms(void);

/* Handle OPEN of a control file (file.c).
 * @path: the mirrored path below `locks`, or NULL. The function takes ownership. */
void control_open(fuse_req_t req, fuse_ino_t node, enum control_file file, char *path);
/* Complete an OPEN that waits for the file's text.  @req is NULL if the request was interrupted.
 * @error: 0, or a positive errno. */
void control_open_done(fuse_req_t req, struct control_handle *h, const struct buf *text, int error);
void control_read(fuse_req_t req, struct control_handle *h, size_t size, off_t off);
/* Make the handle a reader of @snapshot, a result of control_snapshot(), or of none. */
void control_handle_attach(struct control_handle *h, struct report_snapshot *snapshot);
void control_handle_detach(struct control_handle *h);
/* Return true if an ordinary user can read the page cache of the handle's file, which must then
 * contain nothing that is hidden from such a user. */
bool control_has_ordinary_reader(const struct control_handle *h);
/* Return true if the handle's record contains the text of its snapshot. */
bool control_handle_saves_text(const struct control_handle *h);
void control_release(fuse_req_t req, struct control_handle *h);
void control_handle_unref(struct control_handle *h);
/* Mark the handle as modified, so that it is saved again for a restarted daemon. */
void control_handle_changed(struct control_handle *h);
/* Create a handle with one reference. Takes ownership of `path`. */
struct control_handle *control_handle_new(
    struct control *c, uint64_t number, enum control_file file, char *path, uid_t uid);
void control_reply_text(fuse_req_t req, const struct buf *text, size_t size, off_t off);

/* Append the text of `.holdfast/metrics`.  @with_totals: as for control_metrics(). */
void control_metrics_file(struct control *c, bool with_totals, struct buf *out);

/* Query the cluster for the text of a file in `.holdfast/`, and reply to a FUSE READ with that text
 * (status.c). */
void control_query_text(fuse_req_t req, struct control_handle *h, size_t size, off_t off);

/* Query the cluster for the text of a file in `.holdfast/` that is being opened, and pass the text
 * to control_open_done(). */
void control_query_for_open(fuse_req_t req, struct control_handle *h);

/* locks.c */
/* Return the text that the open handles of FUSE node @node share, or NULL if the node is a
 * directory, `events` or unknown. */
struct report_snapshot *control_snapshot(struct control *c, fuse_ino_t node);
void control_locks_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void control_locks_forget(struct control *c, fuse_ino_t number, uint64_t n_lookups);
void control_locks_free(struct control *c);
void control_locks_readdir(fuse_req_t req, struct control_handle *h, size_t size, off_t off);
/* Return the path in the mount that an inode below `.holdfast/locks` describes, or NULL if the
 * inode is unknown. The caller frees the path. */
char *control_locks_path(const struct control *c, fuse_ino_t number);
/* Get the attributes of an inode below `.holdfast/locks` from its last lookup. Return: false if the
 * inode is unknown. */
bool control_locks_stat(const struct control *c, fuse_ino_t number, struct stat *ret_stat);

/* Create an inode below `.holdfast/locks`. Takes ownership of `key`. */
struct control_view *control_view_new(struct control *c, uint64_t number, char *key);

/* control_saved.c */
extern const struct saved_type control_view_saved_type;
extern const struct saved_type control_handle_saved_type;
extern const struct saved_type control_events_saved_type;

/* events.c */
void control_events_init(struct control *c);
void control_events_close(struct control *c);
void control_events_opened(struct control *c);
/* Start recording the cluster's events. Recording stops LINGER_MS after the last close. */
void control_events_begin(struct control *c);
void control_events_closed(struct control *c, struct control_handle *h);
void control_events_read(fuse_req_t req, struct control_handle *h, size_t size, off_t off);
void control_events_poll(fuse_req_t req, struct control_handle *h, bool wants_wakeup);

#endif
