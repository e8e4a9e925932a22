/* The description of a lock's holder, shared by requests, holds, waiters, views and snapshot rows.
 *
 * To add a field, add it to struct lock_holder and struct lock_command (or to struct lock_names,
 * which both contain), and append a row to holder_fields.  That row makes the table validate,
 * store, hash, export and import the field, and gives it a column in snapshots. */
#ifndef HOLDFAST_LOCK_HOLDER_H
#define HOLDFAST_LOCK_HOLDER_H

#include "raftstore/lock/lock.h"

/* The process that holds or requests a lock, and the attributes of its lock file. */
struct lock_holder {
    uint32_t pid;
    uint32_t uid;
    uint32_t gid;
    uint32_t perm;
    struct lock_names names;
    uint32_t job;         /* enum lock_job_type. */
    uint32_t handover;    /* The lease's last enum lock_handover, unless a renewal has undone it. */
    struct bytes adopter; /* For a stop hold: the token of the broken hold, in decimal. */
};

/* Return what is displayed as the holder's program. */
static inline struct bytes holder_program(const struct lock_holder *h)
{
    bool is_adopted = h->adopter.size > 0 && h->handover != LOCK_HANDOVER_STOP;
    return is_adopted ? h->adopter : h->names.program;
}

/* Return the token of the hold that a stop hold has replaced, or 0 for any other hold. */
uint64_t holder_broken_token(const struct lock_holder *h);

/* Like lock_lease_is_left().  The note of an HTTP client, which has no PID, is only its user's text. */
static inline bool holder_has_left(const struct lock_holder *h, struct bytes note)
{
    return lock_lease_is_left(h->job, h->handover, h->pid != 0 ? note : bytes_of(NULL, 0));
}

/* Return true if a program works under a hold, so that no other client may release it.  Only the
 * token identifies the holder of any other lease, such as one of O_EXCL.
 * @ttl_ms: 0 for a session hold. */
bool lock_hold_is_in_use(const struct lock_holder *h,
                         uint64_t ttl_ms,
                         struct bytes owner,
                         struct bytes note);

enum holder_field_type {
    HOLDER_NUMBER, /* uint32_t. */
    HOLDER_TEXT,   /* struct bytes, of at most 255 bytes. */
};

/* A member of struct lock_holder.  The fields of level 0 have fixed places in holds, waiters and
 * the digest.  Later fields are optional: they are unset (0 or empty) below their level. */
struct holder_field {
    const char *column; /* Name in snapshots; NULL terminates the list. */
    uint32_t level;     /* First feature level that has the field. */
    enum holder_field_type type;
    uint32_t max;          /* Largest value of a number, or size of a text. */
    size_t offset;         /* In struct lock_holder. */
    size_t command_offset; /* In struct lock_command. */
};

/* All fields, ordered by level.  Digests and snapshots depend on the order. */
extern const struct holder_field holder_fields[];
/* The index of the first optional field. */
#define HOLDER_OPTIONAL 4

/* Return the address of a field.  As with strchr(3), it is writable if the holder is. */
static inline uint32_t *holder_number(const struct lock_holder *h, const struct holder_field *f)
{
    return (uint32_t *)((uintptr_t)h + f->offset);
}

static inline struct bytes *holder_text(const struct lock_holder *h, const struct holder_field *f)
{
    return (struct bytes *)((uintptr_t)h + f->offset);
}

/* Return the sender of a command.  The result borrows the command's byte strings. */
struct lock_holder holder_of_command(const struct lock_command *c);

/* Return the highest level of the fields that are set; 0 if no optional field is set. */
uint32_t holder_level(const struct lock_holder *h);

/* Is every field within its limit, and unset if the feature level does not have it? */
bool holder_valid(const struct lock_holder *h, uint32_t level);

/* Store the optional fields in holder_packed_size() bytes at the end of a hold or waiter, or load
 * them.  Loaded texts point into `from`. */
size_t holder_packed_size(const struct lock_holder *h);
void holder_pack(const struct lock_holder *h, unsigned char *to);
void holder_unpack(struct lock_holder *h, const unsigned char *from);

#endif
