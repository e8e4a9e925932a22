/* What a descriptor refers to: a name, a lease, a file, or nothing.
 *
 * Only referent_apply() changes it.  docs/internals/mount.md, "What a descriptor refers to", has the
 * same table of transitions, and the rules that decide when an event occurs. */
#ifndef HOLDFAST_FS_LOCKS_FILE_REFERENT_H
#define HOLDFAST_FS_LOCKS_FILE_REFERENT_H

#include "fs/state/inode/inode.h"

enum referent_kind {
    REFERENT_NAME = 1,    /* Whatever has the name.  The cluster stores nothing for the open. */
    REFERENT_NEW_NAME,    /* The same, but close(2) stores an empty file. */
    REFERENT_STORING,     /* The same, while the command that stores that file is in flight. */
    REFERENT_OWN_LEASE,   /* The lease that the open acquired. */
    REFERENT_OTHER_LEASE, /* A lease that existed before the open. */
    REFERENT_CONVERTING, /* The own lease, or the lock that a request in flight replaces it with. */
    REFERENT_FILE,       /* A stored file, under any name. */
    REFERENT_UNLINKED,   /* Nothing: a holder has removed the name, so changes fail. */
    REFERENT_RELEASED,   /* The same for that holder, whose fsync(2) fails too. */
};

/* A saved descriptor is restored by applying its events in this order. */
enum referent_event {
    ON_BIND,    /* The inode is known, has got a file, or its lease has begun or ended. */
    ON_CREATE,  /* The open has created a free name. */
    ON_USE,     /* A lock request or a written command shows that the caller wants no file. */
    ON_CLOSE,   /* The opener closes its last copy of the descriptor. */
    ON_STORED,  /* The command that stores the file has a result. */
    ON_CONVERT, /* A lock request is sent that replaces the own lease. */
    ON_REFUSE,  /* A lock request has failed. */
    ON_GRANT,   /* A lock request has succeeded. */
    ON_UNLINK,  /* A holder removes the name. */
    ON_RELEASE, /* That removal releases the descriptor's lock. */
    ON_NARROW,  /* The descriptor must not lock the name any more.  This changes only the scope. */
};

/* What a lock applies to after its file has lost its last name. */
enum lock_scope {
    SCOPE_FILE_OR_NAME, /* The name (LOCK_F_OR_NAME). */
    SCOPE_FILE,         /* The removed file. */
    /* Only for a lock owner: SCOPE_FILE, but the lock was requested by name, and so stays there. */
    SCOPE_FILE_BY_NAME,
};

struct referent_state {
    enum referent_kind kind;
    enum lock_scope scope;
};

/* Apply an event to a descriptor.  An event without a transition from its state has no effect. */
void referent_apply(struct handle *h, enum referent_event event);

bool referent_is(const struct handle *h, enum referent_kind kind);

/* Return true if a holder has removed the name, and the descriptor has not locked it since. */
bool referent_is_removed(const struct handle *h);

/* Bind an inode and its descriptors to a file.  Prefer bind_inode_to_file(), which also moves the
 * inode's locks. */
void referent_bind(struct inode *i, uint64_t file_id);

/* Record whether the file of a lease's inode is still leased. */
void referent_set_leased(struct inode *i, bool is_leased);

#endif
