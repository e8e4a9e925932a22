/* Counts what the daemon keeps for each Unix user, so that one user's leak can neither exhaust the
 * daemon's memory nor make its saved state too large for a restart.
 *
 * Each open file, lease and report snapshot embeds a charge.  A charge counts its object, and the
 * bytes of a buffer whose size the user controls.  A buffer of up to USER_FREE_BYTES is not counted,
 * so a user who is at the limit can still take locks and read the report of a single holder.
 *
 * With less than 1 GiB of memory, the three limits are proportionally lower.  They apply only to
 * growth: a restarted daemon restores every object, whatever the totals. */
#ifndef HOLDFAST_FS_HOST_SYS_USER_USAGE_H
#define HOLDFAST_FS_HOST_SYS_USER_USAGE_H

#include <bsd/sys/queue.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <uthash.h>

/* Exceeds the 131,072 flock locks and 32,768 blocking calls that a user may have on a mount. */
constexpr unsigned USER_OPEN_MAX = 196'608;
constexpr unsigned USER_LEASES_MAX = 131'072;
constexpr size_t USER_BYTES_MAX = 32 << 20;
constexpr size_t USER_FREE_BYTES = 512;

/* The user of the files that version 1.0.0 has opened, whose records name none.  It has no limit,
 * because it stands for all users. */
constexpr uid_t USER_UNKNOWN = (uid_t)-1;

enum user_object {
    USER_OBJECT_OPEN, /* An open file or directory. */
    USER_OBJECT_LEASE,
    USER_OBJECT_BUFFER, /* Counts only with its bytes. */
    USER_OBJECTS,
};

/* One user's totals.  Exists while the user has a charge. */
struct user_usage {
    uid_t uid; /* Hash key. */
    unsigned n[USER_OBJECTS];
    size_t bytes;
    /* The listings that have a cached page, least recently read first (fs/locks/file/listing.h). */
    TAILQ_HEAD(, listing) listings;
    size_t page_bytes;
    struct user_usages *all;
    UT_hash_handle hh;
};

/* All zeros is an empty table.  It owns no memory once every charge has ended. */
struct user_usages {
    struct user_usage *by_uid;
    uint64_t memory_bytes; /* What the daemon may use; 0: unknown. */
};

/* All zeros is a charge to no user, which counts nothing. */
struct user_charge {
    struct user_usage *user;
    enum user_object object;
    size_t bytes;
};

/* Return whether the user may have another open file or lease.  A refusal is logged. */
bool user_usage_admits(const struct user_usages *all, uid_t uid, enum user_object object);

/* Charge an object to a user.  A charge that has already begun moves, with its bytes. */
void user_charge_begin(struct user_charge *c,
                       struct user_usages *all,
                       uid_t uid,
                       enum user_object object);

/* Stop counting the object and its bytes.  Does nothing for a charge to no user. */
void user_charge_end(struct user_charge *c);

/* Return whether the object's buffer may have this size.  A refusal is logged. */
bool user_charge_fits(const struct user_charge *c, size_t bytes);

/* Record the size of the object's buffer. */
void user_charge_set(struct user_charge *c, size_t bytes);

static inline uid_t user_charge_uid(const struct user_charge *c)
{
    return c->user != nullptr ? c->user->uid : USER_UNKNOWN;
}

#endif
