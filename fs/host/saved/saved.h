/* Saves the mount's state in records, so that a restarted daemon can continue where the previous
 * one stopped.
 *
 * Each saved object has one record (raftstore/base/records.h).  Code that changes a field which the
 * object's pack() function writes must call saved_changed().  The changed records are committed
 * together before their effects become visible, that is, before a reply to the kernel and before
 * anything is sent to the cluster. */
#ifndef HOLDFAST_FS_HOST_SAVED_SAVED_H
#define HOLDFAST_FS_HOST_SAVED_SAVED_H

#include "raftstore/base/buf.h"
#include "raftstore/base/records.h"

#include <protobuf-c/protobuf-c.h>

#include <bsd/sys/queue.h>

struct saved_type;

/* Embedded in each object that has a record. */
struct saved {
    const struct saved_type *type;
    /* Position of the object's record in the saved state; 0 if it has not been written yet. */
    uint64_t place;
    bool changed;
    LIST_ENTRY(saved) link; /* In saved_state.changed. */
    TAILQ_ENTRY(saved) in_all;
};
LIST_HEAD(saved_list, saved);
TAILQ_HEAD(saved_queue, saved);

struct saved_type {
    uint32_t kind; /* enum saved_kind. */
    void (*pack)(const struct saved *s, struct buf *out);
};

struct saved_state {
    struct records *records; /* NULL if the daemon cannot be restarted. */
    struct saved_list changed;
    struct buf packed;      /* Scratch buffer for packing one record. */
    struct saved_queue all; /* All objects; maintained only in builds that run saved_check(). */
};

/* Record kinds.  The values are stored and must never change.  The client library uses those below
 * 16. */
enum saved_kind {
    SAVED_MOUNT = 16, /* Singleton: mount state shared by successive daemons. */
    SAVED_REQUEST,    /* A FUSE request that has no reply yet. */
    SAVED_REPLY,      /* A FUSE reply that may not have been written yet. */
    SAVED_INODE,
    SAVED_HANDLE,
    SAVED_DIRECTORY, /* An open directory. */
    SAVED_LOCK_OWNER,
    SAVED_LEASE,
    SAVED_FROZEN,    /* Only read: a process that version 1.0.0 has frozen. */
    SAVED_FORGOTTEN, /* ID of the last FUSE FORGET that was applied. */
    /* ID of a FUSE request that is replayed alone after repeated daemon crashes, to find out
     * whether it causes them (fs/program/recovery/inflight.h). */
    SAVED_TRIAL,
    SAVED_SESSION,      /* The session of a client of the mount's socket. */
    SAVED_CONTROL_VIEW, /* An inode below `.holdfast/locks` that the kernel references. */
    SAVED_CONTROL_FILE, /* An open file in `.holdfast`. */
    SAVED_CONTROL_EVENTS,
    SAVED_WATCHERS,         /* Singleton: the removals already reported through inotify. */
    SAVED_REPORTED_PATH,    /* A path already reported to inotify watchers of its directory. */
    SAVED_REQUEST_PROGRESS, /* A FUSE request that takes two steps and has completed the first. */
    SAVED_PENDING_KILL,     /* A process to kill when its grace period ends. */
    SAVED_RANGE,            /* One byte range of a lock owner that holds many. */
    SAVED_OBSOLETE_CALL,    /* Ignored.  Version 1.0.0 can have inherited one from version 0.3.0. */
    SAVED_KINDS_END,        /* Not a kind: one more than the last value. */
};

/* In a SAVED_INODE record, the `kind` of a wait node (fs/calls/wait/wait.h).  It follows the values of
 * enum inode_kind. */
#define SAVED_WAIT_NODE 3u

/* A text that may exceed a record, which would prevent every later restart, is saved only up to
 * this size.  The rest of the record is left for the object's other fields. */
#define SAVED_TEXT_BYTES_MAX (RECORD_BYTES_MAX / 4 * 3)

/* Initialize an empty state.  `records` may be NULL, and must otherwise outlive `all`. */
void saved_init(struct saved_state *all, struct records *records);
void saved_deinit(struct saved_state *all);

/* Register a new object and mark it as changed.  `s` must be zeroed.
 *
 * @place: the record that the object was restored from, or 0. */
void saved_begin(struct saved_state *all,
                 struct saved *s,
                 const struct saved_type *type,
                 uint64_t place);
void saved_changed(struct saved_state *all, struct saved *s);

/* Unregister an object and remove its record.  Later calls to saved_changed() for it are ignored.
 */
void saved_end(struct saved_state *all, struct saved *s);

/* Write and commit the records of all changed objects, which makes them visible to the next daemon.
 */
void saved_write(struct saved_state *all);

/* Return whether no object and no other record has changed since the last saved_write(). */
bool saved_is_written(const struct saved_state *all);

/* Verify that objects match their records.  If an object was changed without saved_changed(), log
 * the field number and abort.  saved_write() calls this in sanitizer builds and where SAVED_CHECKED
 * is defined, as in the simulator.  Each call checks SAVED_CHECKS objects, starting with the most
 * recently written. */
void saved_check(struct saved_state *all);
#define SAVED_CHECKS 8u

/* In a restarted daemon: call `take` for each record of one kind, in unspecified order.
 *
 * @take: creates an object from `message`, which is valid only during the call.  If it returns
 * false or the record cannot be parsed, the record is removed and a warning is logged. */
void saved_restore(struct saved_state *all,
                   enum saved_kind kind,
                   const ProtobufCMessageDescriptor *descriptor,
                   bool (*take)(void *arg, const ProtobufCMessage *message, uint64_t place),
                   void *arg);

#endif
