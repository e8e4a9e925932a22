/* Tracks, per thread, the system call that creates or removes a name, and whether the kernel has
 * already retried that call after ESTALE.  fs/detach/detach.h explains the purpose.
 *
 *     ATTACHED --ESTALE--> DETACHED --result--> FINISHED --collected--> (removed)
 *        |                    |                    |
 *        | result             | result is ESTALE   | abandoned
 *        v                    v                    v
 *     (removed)            RETRIED <---------------'
 *
 * A thread also becomes RETRIED when any other request of it fails with ESTALE, and stays so until
 * its next request to create or remove a name.  All states but ATTACHED survive a daemon restart. */
#ifndef HOLDFAST_FS_CORE_CALL_TABLE_H
#define HOLDFAST_FS_CORE_CALL_TABLE_H

#include "fs/state/record.h"

#include <stdint.h>
#include <sys/types.h>
#include <uthash.h>

struct fs;
struct inode;
struct lease;

/* The values are saved and must never change. */
enum name_call_state {
    CALL_ATTACHED, /* The operation runs while the kernel holds the directory's lock. */
    CALL_DETACHED, /* The operation runs, and the kernel retries the call after ESTALE. */
    CALL_FINISHED, /* The operation's reply waits for the retry. */
    CALL_RETRIED,  /* No operation runs, but another ESTALE would reach the program. */
};

struct name_call {
    struct saved saved; /* Must be first. */
    uint32_t thread;    /* Hash key. */
    enum name_call_state state;

    /* The operation.  `unique` is 0 if there is none. */
    uint64_t unique; /* ID of the FUSE request that started the operation; hash key. */
    uint32_t opcode;
    bool is_exclusive;       /* The operation is a CREATE with O_EXCL. */
    struct inode *directory; /* Holds a reference. */
    char *name;              /* Owned. */
    /* The file that is removed or linked, with a reference; NULL for other operations. */
    struct inode *subject;
    nlink_t subject_links; /* The link count of `subject` before the operation. */
    struct buf reply;      /* FINISHED: the FUSE reply, including its header. */
    uint64_t token;        /* FINISHED: the token of the lease that the reply grants, or 0. */
    struct lease *lease;   /* That lease, with a reference; NULL if the mount no longer has it. */

    /* The remaining fields are not saved. */
    /* RETRIED: the call is queued behind the operations on `name` in the directory with this node
     * number, or on any name there if `name` is empty.  0: the call is not queued. */
    uint64_t queued_in;
    uint64_t since_ms;   /* Loop time of the last change of state. */
    uint64_t checked_ms; /* Loop time at which the thread was last seen alive. */
    bool is_returning;   /* The retry has not yet reached `directory`. */
    bool is_replayed;    /* After a daemon restart: the operation is running again. */
    uint64_t held;       /* ID of the retry's request that waits for a reply, or 0. */
    bool held_is_final;  /* `held` is the repeated operation, not a GETATTR. */
    unsigned n_answers;  /* Requests of the retry that were answered from memory. */
    unsigned n_lookups;  /* Those of them that looked up `name`. */
    UT_hash_handle hh;   /* In call_table.by_thread. */
    UT_hash_handle hh_request;
    LIST_ENTRY(name_call) link; /* In call_table.named, if `directory` is set. */
};

struct call_table {
    struct name_call *by_thread;  /* uthash. */
    struct name_call *by_request; /* uthash: the calls that have an operation. */
    LIST_HEAD(, name_call) named;
    unsigned n_named;
    unsigned prune_at; /* Size of `by_thread` at which exited threads are removed next. */
};

/* Return the thread's call, or NULL. */
struct name_call *call_of_thread(const struct fs *fs, uint32_t thread);

/* Return the call whose operation the FUSE request `unique` started, or NULL. */
struct name_call *call_of_request(const struct fs *fs, uint64_t unique);

/* Return whether the operation of request `unique` runs although the kernel has had a reply. */
bool call_is_detached(const struct fs *fs, uint64_t unique);

/* Add an ATTACHED call for a thread that has none. */
struct name_call *call_add(struct fs *fs, uint32_t thread);

/* Set the name that a call acts on.  `unique` is 0 for a call that is only queued. */
void call_set_name(
    struct fs *fs, struct name_call *c, uint64_t unique, struct inode *directory, const char *name);

void call_set_subject(struct name_call *c, struct inode *subject, nlink_t n_links);
void call_set_state(struct fs *fs, struct name_call *c, enum name_call_state state);

/* Record which lease the stored reply of a FINISHED call grants. */
void call_set_lease(struct fs *fs, struct name_call *c, uint64_t token);

/* While a call is returning, the kernel must not cache its directory's attributes. */
void call_set_returning(struct name_call *c, bool is_returning);

/* Forget a call's operation and name, and make it RETRIED. */
void call_reset(struct fs *fs, struct name_call *c);

void call_remove(struct fs *fs, struct name_call *c);

/* Record that a request of this thread is failing with ESTALE. */
void call_note_estale(struct fs *fs, uint32_t thread);

/* Return whether calls may be detached.  That needs records which version 0.2.0 rejects, so it
 * begins only when the cluster's feature level has ruled out a rollback. */
bool calls_may_detach(const struct fs *fs);

/* Restore the previous daemon's calls, after its inodes and leases.  Return: 0. */
int calls_restore(struct fs *fs);

/* Remove all calls at unmount. */
void calls_free(struct fs *fs);

/* Exported for call_record.c. */
extern const struct saved_type call_saved_type;

#endif
