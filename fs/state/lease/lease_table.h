/* Tracks the leases that this mount acquired or renews, and remembers those that it lost recently.
 *
 * A lease ends locally at the daemon's own deadline (client_lease), even if the cluster still
 * considers it held.  Lost leases are remembered for a while, so that a script whose lease expired
 * gets ESTALE instead of an error that suggests the lease never existed.
 *
 * The acquiring process and its descendants may act on a lease.  After that process exits, its
 * nearest running ancestor (never an adoptive parent) and that ancestor's descendants may.  The uid
 * must always match.  If the acquiring process was invisible to the daemon, the uid alone decides;
 * with the option `unseen=token`, no process is authorized. */
#ifndef HOLDFAST_FS_STATE_LEASE_LEASE_TABLE_H
#define HOLDFAST_FS_STATE_LEASE_LEASE_TABLE_H

#include "fs/host/saved/saved.h"
#include "fs/host/sys/process.h"
#include "fs/host/sys/process_watch.h"
#include "fs/host/sys/user_usage.h"
#include "fs/state/lease/lease_effect.h"
#include "fs/state/lease/lease_job.h"
#include "raftstore/client/lease.h"

#include <bsd/sys/queue.h>
#include <sys/types.h>
#include <uthash.h>

#define LEASES_ENDED_MAX                                                                           \
    4096u /* Maximum number of lost leases, and of other ended ones, to remember. */

enum lease_state {
    LEASE_LIVE,      /* Held. */
    LEASE_RELEASING, /* A release is in flight; the cluster may still consider it held. */
    LEASE_ENDED,     /* Released, expired or broken. */
};

/* What an owner's flock, fcntl or chmod does to a lease.  The values are saved. */
enum lease_use {
    LEASE_UNPINNED, /* The lease becomes a file, because it has received no command. */
    LEASE_PINNED, /* The lease stays, and backs its owners' locks (fs/locks/flock/lease_lock.h). */
    LEASE_SHARED, /* The lease stays, but cannot back a lock, because it is not exclusive. */
};

struct inode_table;
struct lease_path;
struct lock_owner;
struct succession;

/* What a lease's file contains if its creator turns it into a small file (fs/calls/command/write_draft.h).  The
 * values are saved. */
enum lease_draft_state {
    DRAFT_NONE,     /* The note. */
    DRAFT_EXACT,    /* The bytes in lease.draft. */
    DRAFT_TOO_LONG, /* Unknown, so the lease cannot become a file. */
};

struct lease {
    struct saved saved; /* Must be first. */
    uint64_t token;     /* Fencing token; the hash key. */
    struct lease_table *table;
    struct lease_path *at; /* Entry of the lease's current path. */
    enum lease_state state;
    enum lease_use use;
    LIST_HEAD(, lock_owner) lockers; /* The flock and fcntl owners that a pinned lease backs. */
    TAILQ_HEAD(, lock_request) lock_waiters; /* Requests that wait for one of `lockers`. */
    bool
        is_unheld; /* The holder has exited, so the lease is released after `lockers` and its job. */
    uint64_t lock_token; /* For a reinstated lease: the token of the lock that it has replaced. */
    /* In state LEASE_RELEASING: a FUSE request caused the release and is waiting for it. */
    bool for_request;
    /* The cluster has ended the lease during that request.  If the request is refused, the cause
     * was another client.  Not saved: a refusal also makes the mount query the lease. */
    bool is_gone;
    /* In state LEASE_ENDED: the lease expired, or another client broke or released it. */
    bool lost;
    bool is_reported; /* lease_report() has been called.  Not saved. */
    /* The lease has expired without a sign that its holder relied on it.  Not saved. */
    bool is_presumed_planned;
    bool has_failed_renewal; /* The latest renewal by the holder got no result.  Not saved. */
    /* In state LEASE_RELEASING: a process other than the holder has requested that.  Not saved. */
    bool is_taken;
    /* In state LEASE_ENDED: a query must show whether the lease became an ordinary directory. */
    bool may_be_directory;
    bool
        is_provisional_dir; /* A mkdir lease that ends when an entry is created in the directory. */
    /* The lease ended on purpose and its file remains: an flock or fcntl lock replaced it, or it
     * became an ordinary small file. */
    bool left;
    /* `left` is only an intention: no result has given the holder that lock or file, so the holder
     * still relies on the lease. */
    bool is_leaving;
    /* The mount renewed the lease until a lock replaced it.  If the call that requested that lock
     * still fails, the job has lost a renewed lease. */
    bool was_renewed;
    /* The lease's file was created without permissions for group and others, as temporary files
     * are. */
    bool is_private;
    /* The lease's file was renamed to its final name, so the file stays after the holder exits,
     * unless a signal killed the holder.  If that rename has ended the lease, `at` is the old name. */
    bool is_published;
    bool stores_text; /* Until a command, text goes to its file (fs/calls/command/lease_text.h). */
    bool holder_killed; /* A signal killed the holder.  Set for LEASE_UNHELD. */
    uint64_t file_id;   /* ID of the file that the lease is on, or that it will become. */
    enum lease_draft_state draft_state;
    struct buf draft;
    struct user_charge charge; /* Counts `draft`.  Ends when the lease is only remembered. */
    bool is_draft_truncated;   /* An empty draft still differs from the note or file. */
    uint64_t kept_boot_ns;     /* Time of the latest `keep` command, or 0.  Not saved. */
    uint64_t made_boot_ns;     /* Acquisition time.  Not saved: 0 after a daemon restart. */
    /* Directory ID of a lease that a `keep` command has taken over, and that may have no inode;
     * otherwise 0.  The inode of any other lease lasts as long as the lease. */
    uint64_t parent_id;
    /* How long the cluster withholds the lock from others after the lease expires (its lock-delay);
     * 0 if it has none or another mount acquired it. */
    uint64_t lock_delay_ms;
    /* The time that the job has to stop after the local deadline: the lock-delay, or the part of the
     * TTL that is reserved while the mount renews the lease. */
    uint64_t grace_ms;
    /* The lease has ended and has no references. It stays in lease_table.ended, so that its holder
     * gets ESTALE. */
    bool remembered;
    uid_t uid;                     /* User ID of the acquiring process. */
    char *moves_to;                /* Destination of a rename in flight; owned, or NULL. */
    uint64_t moved_index;          /* Log index of the latest known rename. */
    struct client_lease *deadline; /* Tracks the expiry; NULL once ENDED. */
    struct process_watch *holder;  /* The process that the lease is auto-renewed for, or NULL. */
    /* For a lock file, or with the mount option `autorenew`: the ancestors that may inherit the
     * lease when its holder exits; otherwise NULL. */
    struct succession *succession;
    bool is_counted;        /* In lease_table.n_renewed. */
    bool holder_exited;     /* The holder exited while no daemon was running. */
    bool is_open;           /* The descriptor that acquired the lease is open. */
    uint64_t handle_number; /* That descriptor's handle, or 0. */
    /* References from open files and requests. At 0, an ended lease may be freed. */
    unsigned n_refs;
    struct lease_job job;
    struct job_origin origin;
    unsigned n_successors;         /* Length of `successors`. */
    struct process_id *successors; /* Owned: the acquiring process, then its ancestors. */
    UT_hash_handle hh;             /* By token. */
    TAILQ_ENTRY(lease) in_path;    /* In lease_path.leases, oldest first. */
    TAILQ_ENTRY(lease) in_ended;   /* In lease_table.ended, oldest first. */
    TAILQ_ENTRY(lease) in_holder;  /* In process_watch.leases. */
};
TAILQ_HEAD(lease_list, lease);

struct lease_path {
    char *path; /* Key; owned. */
    struct lease_list leases;
    UT_hash_handle hh;
};

struct lease_table {
    struct lease *by_token;     /* uthash. */
    uint64_t n_live;            /* Number of leases in state LEASE_LIVE. */
    uint64_t n_renewed;         /* Number of those that the mount renews; see lease_changed(). */
    struct lease_path *by_path; /* uthash. */
    /* Ended leases without references, indexed by lease.lost, so that no release displaces a loss. */
    struct lease_list ended[2];
    unsigned n_ended[2];
    bool
        has_commands; /* Programs can write `renew`, so a lease that became a file is remembered. */
    struct process_watches watches; /* Holders of auto-renewed leases, and their ancestors. */
    struct client *client;
    struct stopping *stopping;
    struct saved_state *saved;
    struct user_usages *usages;
    bool closed;                       /* leases_close() was called. */
    bool keep_all;                     /* Option `autorenew`: auto-renew every new lease. */
    struct client_lease_margin margin; /* For an auto-renewed lease without a lock-delay. */
    /* Decides who may renew or release a lease whose acquiring process the daemon could not
     * identify, for example in another PID namespace. True (mount option `unseen=uid`): any process
     * of the same user. False: only a caller with the lease's descriptor or token. */
    bool unseen_by_uid;
    struct process_table *processes;
    struct inode_table *inodes;
    /* The queued effects, oldest first.  The first queue must be drained before the state is saved.
     * The second needs no record, because a restarted daemon repeats releases and queries. */
    struct lease_effects losses, commands;
};

void leases_init(struct lease_table *t,
                 uv_loop_t *loop,
                 struct saved_state *saved,
                 struct process_table *processes);
void leases_deinit(struct lease_table *t);

/* Record the lock-delay with which a new or restored lease was acquired. */
void lease_set_lock_delay(struct lease *h, uint64_t lock_delay_ms);

/* Add a lease that was granted, or that the mount is to renew from now on.  After leases_close(),
 * the lease starts in state ENDED.  With lease_table.keep_all, it is auto-renewed (auto_renew.h).
 *
 * @lineage: of the acquiring process; its successor processes are copied.
 * Return: the lease, with a reference for the caller. */
struct lease *leases_add(struct lease_table *t,
                         const char *path,
                         uint64_t token,
                         uid_t uid,
                         const struct lineage *lineage,
                         uint64_t ttl_ms,
                         uint64_t deadline_boot_ns);

/* End all older leases at the path of `newest`, which was just granted exclusively.  The grant
 * proves that they have ended, even if no event has reported it. */
void leases_end_earlier(const struct lease *newest);

/* Stop tracking all leases without releasing them.  Call before closing the client. */
void leases_close(struct lease_table *t);

/* Return true if the lease has ended, or its local deadline has passed.  Changes nothing. */
bool lease_is_over(const struct lease *h);

/* Return whether the lease is still held.  Call this before acting for the lease.  If its deadline
 * has passed, mark it as lost and queue that loss. */
[[nodiscard]] bool lease_check(struct lease *h);

/* Return the lease with this token, or NULL if the mount does not know it. */
struct lease *leases_find(const struct lease_table *t, uint64_t token);

/* Return this mount's newest live lease at a path, or NULL.  A path has several only if shared
 * leases are renewed by token. */
struct lease *leases_find_live(const struct lease_table *t, const char *path);

/* Return whether a process with this uid and these ancestors may renew or release the lease. */
bool leases_authorised(struct lease_table *t,
                       const struct lease *h,
                       uid_t uid,
                       const struct lineage *caller);

/* Return true if the caller's flock or fcntl lock may rely on the lease instead of waiting for it.  Unlike
 * the right to renew it, this does not pass to other sessions, such as the later jobs of cron(8). */
bool leases_may_lock(struct lease_table *t,
                     const struct lease *h,
                     uid_t uid,
                     const struct lineage *caller);

/* Return whether the table has any lease at this path, live or ended. */
bool leases_know(const struct lease_table *t, const char *path);

/* Return whether a lease at this path that the caller could act on was lost recently. */
bool leases_remembered(struct lease_table *t,
                       const char *path,
                       uid_t uid,
                       const struct lineage *caller);

/* Return the caller's newest lease at this path that was lost, became a file, or was released after a
 * command; or NULL.  A renewal by that caller must not succeed without a lease. */
const struct lease *leases_find_former(struct lease_table *t,
                                       const char *path,
                                       uid_t uid,
                                       const struct lineage *caller);

/* Record that a lease has received `renew` or `keep`. */
void leases_pin(struct lease *h);

static inline bool lease_is_locked(const struct lease *h)
{
    return !LIST_EMPTY(&h->lockers);
}

/* Record the TTL and local deadline of a renewal.  Ignored if the lease has ended or a newer
 * renewal is known.
 *
 * @stamp_ns: cluster time of the renewal; 0 if the values are current. */
void leases_renewed(struct lease *h, uint64_t stamp_ns, uint64_t ttl_ms, uint64_t deadline_boot_ns);

/* The same for a lease as an event or a query shows it, with its deadline in cluster time. */
void leases_observed(
    struct lease *h, uint64_t stamp_ns, uint64_t session_id, uint64_t ttl_ms, uint64_t deadline_ns);

/* Mark a lease before its release is sent. Local processes must no longer rely on the lease,
 * because the outcome is unknown until the response, which may never arrive.
 *
 * @for_request: a pending FUSE request caused the release; see leases_for_request(). */
void leases_releasing(struct lease *h, bool for_request);

/* Mark a lease as being released by a FUSE request that keeps the lease's file.  leases_left()
 * completes this, and leases_not_released() undoes it.  Any other end of the lease is a loss. */
void leases_leaving(struct lease *h);

/* End a lease whose holder has received the lock or file that replaces it.  May free the lease. */
void leases_left(struct lease *h);

/* Record whether a pending FUSE request caused the lease's release.  If so, the lease is saved as
 * live, because a restarted daemon replays the request and must find the earlier state. */
void leases_for_request(struct lease *h, bool waits);

/* Record that a FUSE request is renaming the lease to `to`, or pass NULL when it is done.  The
 * cluster's event for that rename is ignored, and the response applies it instead. */
void leases_moving(struct lease *h, const char *to);

/* Make a lease live again after a release that certainly had no effect, unless it has ended.
 * If another client has ended it in the meantime, report it as lost. */
void leases_not_released(struct lease *h);

/* Record a rename of the lease.  Reports older than the latest one are ignored.
 *
 * @index: log index of the report.
 * @event: the report is an event, and therefore arrives in log order.
 * Return: true if the lease's path changed. */
bool leases_moved(struct lease *h, const char *path, uint64_t index, bool event);

/* Call before sending a renewal with this TTL, which may make the lease expire earlier.
 *
 * Return: true if the caller must call leases_shortened() later, even if the outcome is unknown. */
[[nodiscard]] bool leases_shorten(struct lease *h, uint64_t ttl_ms);
void leases_shortened(struct lease *h, enum client_lease_outcome outcome);

/* The only way to end a lease.  Unless the reason is LOSS_NONE, the end is queued as a loss, and the
 * table remembers the lease for a while.  Otherwise it is freed with its last reference. */
void lease_end(struct lease *h, struct loss_cause why);

/* End a lease that the cluster no longer has.  That is a loss unless its holder is releasing it.  If a
 * call in progress may have ended the lease, its result decides. */
void leases_gone(struct lease *h, struct loss_cause cause);

/* Queue a loss, but leave the lease's state to the result of a command.  A lost lease is
 * reported again only to end its grace period, which a release would not observe. */
void lease_report(struct lease *h, struct loss_cause cause);

/* Return the process that acquired the lease if it still runs, else its nearest running ancestor
 * that may inherit the lease, else {0, 0}. */
struct process_id leases_successor(struct lease_table *t, const struct lease *h);

void lease_ref(struct lease *h);
void lease_unref(struct lease *h);

/* Mark the lease to be saved for a restarted daemon, and update lease_table.n_renewed.  Call after
 * changing a field of its record (fs/host/saved/saved.h). */
void lease_changed(struct lease *h);

/* Add a lease from the previous daemon's records.  The caller fills in the remaining fields.
 *
 * @deadline: the saved deadline; NULL if the lease has ended.
 * Return: the lease, with a reference for the caller; NULL if the token is already in the table. */
struct lease *leases_add_again(struct lease_table *t,
                               const char *path,
                               uint64_t token,
                               enum lease_state state,
                               const struct client_lease_state *deadline);

#endif
