/* What the mount must know when another daemon goes on in the place of this one.
 *
 * Each object of that kind has a record (base/records.h), which is written anew when it was changed:
 * whoever changes what its pack() writes says so by saved_changed().  Nothing is written at once, but
 * all of it together, before anybody else hears of it: before an answer to the kernel, and before
 * anything is sent to the cluster. */
#ifndef HOLDFAST_FS_STATE_RECORD_H
#define HOLDFAST_FS_STATE_RECORD_H

#include "raftstore/base/buf.h"
#include "raftstore/base/records.h"

#include <protobuf-c/protobuf-c.h>

#include <bsd/sys/queue.h>

struct saved_type;

/* To be embedded in an object. */
struct saved {
    const struct saved_type *type;
    uint64_t place; /* Of its record; 0: none yet. */
    bool changed;
    LIST_ENTRY(saved) link; /* Of saved_state.changed. */
    TAILQ_ENTRY(saved) in_all;
};
LIST_HEAD(saved_list, saved);
TAILQ_HEAD(saved_queue, saved);

struct saved_type {
    uint32_t kind; /* enum saved_kind. */
    void (*pack)(const struct saved *s, struct buf *out);
};

struct saved_state {
    struct records *records; /* NULL: there will be no other daemon. */
    struct saved_list changed;
    struct buf packed;      /* Memory for one. */
    struct saved_queue all; /* Only where they are checked: saved_check(). */
};

/* The numbers of records, for ever.  Those of the client library are below 16. */
enum saved_kind {
    SAVED_MOUNT = 16, /* One: what all of it has in common. */
    SAVED_REQUEST,    /* Of the kernel, without an answer yet. */
    SAVED_ANSWER,     /* To one, perhaps not given yet. */
    SAVED_INODE,
    SAVED_HANDLE,
    SAVED_DIRECTORY, /* An open one. */
    SAVED_LOCKER,
    SAVED_LEASE,
    SAVED_FROZEN,    /* A process that was stopped. */
    SAVED_FORGOTTEN, /* Number of the kernel's last message that wanted no answer and counted. */
    SAVED_TRIAL,     /* Number of a request that is being tried alone (fs/recovery/inflight.h). */
    SAVED_SESSION,   /* Of a program that speaks through the mount's socket. */
    SAVED_CONTROL_VIEW, /* What the kernel knows below `.holdfast/locks`. */
    SAVED_CONTROL_FILE, /* An open file of `.holdfast`. */
    SAVED_CONTROL_EVENTS,
    SAVED_WATCHERS,     /* One: what watchers were told. */
    SAVED_TOLD_PATH,    /* Likewise, of one path. */
    SAVED_HALF_DONE,    /* A request whose first step is done. */
    SAVED_PENDING_KILL, /* A process to kill when its grace period ends. */
    SAVED_RANGE,        /* One byte range of a locker that holds many. */
    SAVED_KINDS_END,    /* No kind: one more than the last one. */
};

/* @records: may be NULL; lives as long. */
void saved_init(struct saved_state *all, struct records *records);
void saved_deinit(struct saved_state *all);

/* A new object, whose memory is zeroed: it is to be written.
 *
 * @place: of the record that it was restored from; 0: none. */
void saved_begin(struct saved_state *all,
                 struct saved *s,
                 const struct saved_type *type,
                 uint64_t place);
void saved_changed(struct saved_state *all, struct saved *s);

/* The object goes, with its record.  What is said of it behind that counts no more. */
void saved_end(struct saved_state *all, struct saved *s);

/* Write what was changed: from now on another daemon would find it so. */
void saved_write(struct saved_state *all);

/* Has nothing been changed since saved_write()?  Neither an object, nor a record of anybody else. */
bool saved_is_written(const struct saved_state *all);

/* Are the records what the objects are?  Who changed one and did not say so ends the process, with a line that
 * names the field.  saved_write() asks in builds with sanitizers and where SAVED_CHECKED is defined, as in the
 * simulator: of SAVED_CHECKS objects each time, those first that were written last. */
void saved_check(struct saved_state *all);
#define SAVED_CHECKS 8u

/* In another daemon: what one kind of records holds, in no order that means anything.
 *
 * @take: makes an object of one; all that @message has is gone behind it.  Return: false: that can't be
 *        done.  Then the record goes, as one that can't be read does, and a line is logged. */
void saved_restore(struct saved_state *all,
                   enum saved_kind kind,
                   const ProtobufCMessageDescriptor *descriptor,
                   bool (*take)(void *arg, const ProtobufCMessage *message, uint64_t place),
                   void *arg);

#endif
