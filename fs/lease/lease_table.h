/* The leases that this mount acquired (or keeps alive), and what it remembers of those that ended.
 *
 * A lease lives by the daemon's own deadline (client_lease): at it the lease has ended for everybody
 * here, whatever the cluster still thinks.  Ended leases are remembered for a while, so that a
 * script whose lease ran out is told ESTALE and not that there never was one.
 *
 * Authority: the process that acquired and its descendants; once it is gone, its nearest living
 * ancestor and that one's descendants (never one that adopts orphans); always with the same uid.
 * Who can't be seen has no ancestors: then the uid alone decides, or with the option `unseen=token`
 * nobody has authority. */
#ifndef HOLDFAST_FS_LEASE_LEASE_TABLE_H
#define HOLDFAST_FS_LEASE_LEASE_TABLE_H

#include "fs/state/record.h"
#include "fs/sys/process.h"
#include "fs/sys/process_watch.h"
#include "raftstore/client/lease.h"

#include <bsd/sys/queue.h>
#include <sys/types.h>
#include <uthash.h>

#define LEASES_ENDED_MAX 4096u /* Ended ones that are remembered. */

enum lease_state {
    LEASE_LIVE,      /* Held. */
    LEASE_RELEASING, /* Our release is on its way; perhaps still held as the cluster sees it. */
    LEASE_ENDED,     /* Released, expired, broken. */
};

struct lease_path;
struct succession;

struct lease {
    struct saved saved; /* First. */
    uint64_t token;     /* Key. */
    struct lease_table *table;
    struct lease_path *at; /* Its path. */
    enum lease_state state;
    bool for_request;   /* RELEASING: leases_for_request(). */
    bool lost;          /* ENDED: not by a release of ours. */
    bool is_draft;      /* Of a directory: it ends when something is made in it. */
    bool left;          /* It gave way to a lock, or its file was made an ordinary one: no loss. */
    bool is_private;    /* Created without access for others, as temporary files are. */
    bool is_published;  /* Renamed into place: its file stays unless the holder is killed. */
    bool holder_killed; /* Set for on_keeper_gone(). */
    uint64_t file_id;   /* The file that it is, or becomes. */
    uint64_t made_boot_ns; /* Not saved: 0 after a restart of the daemon. */
    uint64_t grace_ms;     /* Its lock-delay; 0 if it has none or another mount acquired it. */
    unsigned n_adopters;   /* Lock owners that rely on it; it must not end while there are any. */
    bool remembered;       /* ENDED, lost and without references: in lease_table.ended. */
    uid_t uid;             /* Of the process that acquired. */
    char *moves_to;        /* A request of the kernel renames it to this; owned, or NULL. */
    uint64_t moved_index;  /* Log index of the last news of another path. */
    struct client_lease *deadline; /* LIVE: follows the deadline. */
    struct process_watch *keeper;  /* `keep`: the process that it hangs on; NULL: none. */
    struct succession *succession; /* Option `keep`: and who inherits from it; NULL: nobody. */
    bool keeper_ended;             /* The process that it hung on did, while there was no daemon. */
    bool is_open;                  /* The file that acquired it is. */
    unsigned n_refs;               /* Handles and requests; an ended one without any may go. */
    unsigned n_heirs;              /* Size of `heirs`. */
    struct process_id *heirs;      /* Owned: who acquired, then ancestors, nearest first. */
    UT_hash_handle hh;             /* By token. */
    TAILQ_ENTRY(lease) in_path;    /* Of lease_path.leases; the newest last. */
    TAILQ_ENTRY(lease) in_ended;   /* Of lease_table.ended, the oldest first. */
    TAILQ_ENTRY(lease) in_keeper;  /* Of process_watch.leases. */
};
TAILQ_HEAD(lease_list, lease);

struct lease_path {
    char *path; /* Key; owned. */
    struct lease_list leases;
    UT_hash_handle hh;
};

struct lease_table {
    struct lease *by_token;     /* uthash. */
    uint64_t n_live;            /* Of them, in the state LIVE. */
    struct lease_path *by_path; /* uthash. */
    struct lease_list ended;    /* Remembered. */
    unsigned n_ended;
    struct process_watches watches; /* Holders of kept leases, and their heirs. */
    struct client *client;
    struct saved_state *saved;
    bool closed;        /* leases_close(): nothing is followed any more. */
    bool keep_all;      /* Option `keep`: each new one is kept from the beginning. */
    bool unseen_by_uid; /* Option `unseen`: see above. */
    struct process_table *processes;
    void (*on_keeper_gone)(void *arg, struct lease *h); /* The process of a kept lease has ended. */
    void (*on_lost)(void *arg, struct lease *h); /* One was lost; NULL: nobody wants to know. */
    void *arg;
};

void leases_init(struct lease_table *t,
                 uv_loop_t *loop,
                 struct saved_state *saved,
                 struct process_table *processes,
                 void (*on_keeper_gone)(void *arg, struct lease *h),
                 void *arg);
void leases_deinit(struct lease_table *t);

/* Take in a lease that was granted, or that is to be kept from now on.  Behind leases_close() it
 * counts as ended itself.  With lease_table.keep_all the mount renews it from now on, as
 * auto_renew.h has it.
 *
 * @lineage: of the process that acquired; its heirs are copied.
 * Return: the lease, with a reference for the caller. */
struct lease *leases_add(struct lease_table *t,
                         const char *path,
                         uint64_t token,
                         uid_t uid,
                         const struct lineage *lineage,
                         uint64_t ttl_ms,
                         uint64_t deadline_boot_ns);

/* It was granted just now, and exclusively: all earlier ones at its path are over, told or not. */
void leases_end_earlier(const struct lease *newest);

/* Stop following all of them, before the client goes; nothing is released. */
void leases_close(struct lease_table *t);

/* Is it held still, at this very moment?  (The timer of its deadline may be late.) */
bool lease_is_live(struct lease *h);

/* Return: NULL when it is not known here. */
struct lease *leases_find(const struct lease_table *t, uint64_t token);

/* The newest live one at a path (there are several only where shared ones are kept by their
 * tokens); NULL: none of ours. */
struct lease *leases_find_live(const struct lease_table *t, const char *path);

/* May a process with this uid and lineage act on the lease? */
bool leases_authorised(struct lease_table *t,
                       const struct lease *h,
                       uid_t uid,
                       const struct lineage *caller);

/* Is anything known here of leases at this path? */
bool leases_know(const struct lease_table *t, const char *path);

/* Did such a process hold this path here, and lost it? */
bool leases_remembered(struct lease_table *t,
                       const char *path,
                       uid_t uid,
                       const struct lineage *caller);

/* It was renewed: the new ttl and own deadline.  Ignored when it has ended, or when something newer
 * is known already.
 *
 * @stamp_ns: cluster time of the renewal; 0: it is the present state. */
void leases_renewed(struct lease *h, uint64_t stamp_ns, uint64_t ttl_ms, uint64_t deadline_boot_ns);

/* A release of it is going to be sent.  From now on nobody here may rely on it: whether it was
 * done is not known before the answer, which may never come.
 *
 * @for_request: as of leases_for_request(). */
void leases_releasing(struct lease *h, bool for_request);

/* It ends by the caller's own wish, and its file stays: as leases_releasing() for a request, but whoever has
 * the file open has lost nothing.  leases_not_released() takes it back. */
void leases_leaving(struct lease *h);

/* Does a request of the kernel that waits for its answer want that?  Then another daemon in our place is
 * asked for the same again, and must find the lease as it was before. */
void leases_for_request(struct lease *h, bool waits);

/* A request of the kernel is renaming it to `to`; NULL: it is over.  What the cluster tells of that rename
 * comes with its answer as well, and counts then. */
void leases_moving(struct lease *h, const char *to);

/* The release surely was not done: back to how it was, if its time is not over. */
void leases_not_released(struct lease *h);

/* It stands at another path now.
 *
 * @index: log index of the news.  @event: it comes in the order of the log.  Older news than the
 * newest are ignored.
 * Return: does that change its path here? */
bool leases_moved(struct lease *h, const char *path, uint64_t index, bool event);

/* A renewal with this ttl is going to be sent: the lease may end as early as that.
 *
 * Return: leases_shortened() is to follow, also when it is not known whether it was done. */
bool leases_shorten(struct lease *h, uint64_t ttl_ms);
void leases_shortened(struct lease *h, enum client_lease_outcome outcome);

/* It has ended.  A lost one (expired, broken) is remembered for a while; the object of a released
 * one goes with its last reference: at once, if there is none. */
void leases_ended(struct lease *h, bool lost);

/* The process that has authority now: who acquired, or its nearest living heir.
 *
 * Return: {0, 0}: none is left. */
struct process_id leases_heir(struct lease_table *t, const struct lease *h);

void lease_ref(struct lease *h);
void lease_unref(struct lease *h);

/* What its record holds was changed. */
void lease_changed(struct lease *h);

/* What its record holds was changed (fs/state/record.h). */
void lease_changed(struct lease *h);

/* Take in one that another daemon had.  The caller fills in the rest.
 *
 * @deadline: where it is followed to; NULL: it has ended.
 * Return: the lease, with a reference for the caller; NULL: there is such a one. */
struct lease *leases_add_again(struct lease_table *t,
                               const char *path,
                               uint64_t token,
                               enum lease_state state,
                               const struct client_lease_state *deadline);

#endif
