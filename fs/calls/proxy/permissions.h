/* Decides which requests an unprivileged user may send through the mount's proxy: those that the
 * file system would allow. Performs no I/O.
 *
 * | request                           | allowed if                                               |
 * |-----------------------------------|----------------------------------------------------------|
 * | status, members, sessions, counts | always; the node omits totals that the user may not see  |
 * | show, list, history               | the user can reach the path; unreadable data is omitted  |
 * | subscribe to events               | the user can search the root; the node filters them      |
 * | open, keep alive, close a session | the session belongs to the user                          |
 * | acquire                           | the user could create the file, or lock the existing one |
 * | renew, release, convert, note     | the hold belongs to the user                             |
 * | break one hold                    | the user could remove others' files in the directory     |
 * | break, release another's hold     | also: the lock table accepts it with LOCK_F_TEAM         |
 * | confirm a stop                    | the broken hold belonged to the user                     |
 * | anything else                     | never                                                    |
 *
 * Reaching a path needs search permission on every ancestor. Creating a file needs write permission
 * on its directory, or on the deepest existing ancestor if parents are missing. Locking an existing
 * file needs read or write permission on it, unless it ends with its holds and the user could create
 * it.  A lease also counts as a new file, as with O_EXCL. Only the owner may lock the tree of a
 * sticky directory, because that lock blocks other users' files.
 *
 * An owner string identifies a hold, and all users can read it, so a request is rejected if another
 * user has the same string at the path. A string that ends in ":UID:" and 16 hexadecimal digits
 * belongs to that user and needs no lookup. */
#ifndef HOLDFAST_FS_CALLS_PROXY_PERMISSIONS_H
#define HOLDFAST_FS_CALLS_PROXY_PERMISSIONS_H

#include "fs/locks/file/user_access.h"
#include "holdfast.pb-c.h"
#include "raftstore/base/bytes.h"
#include "raftstore/base/protocol.h"

#include <sys/types.h>

/* Return true if the user may read the entry that a query returned: the directory, or the file and
 * all its holds. */
bool proxy_user_may_read(const struct access_user *u, const Hf__Node *node);

/* ---- Required lookups ---- */

enum proxy_lookup_type {
    PROXY_LOOKUP_PATH, /* Look up the type, owner and mode at the path. */
    /* Look up which users hold or wait for the lock at the path under this owner string. */
    PROXY_LOOKUP_OWNER,
    PROXY_LOOKUP_HOLD, /* Look up which user has the hold with this token. */
};

/* Maximum number of lookups for one command.  Each of its paths needs one for every ancestor, one
 * for the path itself, and one for the lock's owner. */
#define PROXY_FACTS_MAX (LOCK_POOL_MAX * 18u)

struct proxy_lookup {
    enum proxy_lookup_type question;
    struct bytes path;  /* Borrowed from the request. */
    struct bytes owner; /* PROXY_LOOKUP_OWNER only. */
    uint64_t token;     /* PROXY_LOOKUP_HOLD only. */
};

struct proxy_lookups {
    struct proxy_lookup list[PROXY_FACTS_MAX];
    size_t n;
};

/* Return true if a packed ClientFrame has at most this many fields.  Parsing allocates a message for
 * each repetition of the frame's body. */
#define PROXY_FRAME_FIELDS_MAX 64u
bool proxy_frame_fits(struct bytes body);

/* Return true if a path, or the paths and the owner of a command, are within the limits of the lock
 * table.  The lookups of any other request would not be bounded. */
bool proxy_path_fits(struct bytes path);
bool proxy_command_fits(const Hf__Command *c);

/* List the lookups that are needed to authorize a command or a path query, sorted by type and path.
 * The list may be empty. */
void proxy_lookups_for_command(const struct access_user *u,
                               const Hf__Command *c,
                               struct proxy_lookups *ret_lookups);
void proxy_lookups_for_query(const Hf__Query *q, struct proxy_lookups *ret_lookups);

struct proxy_fact {
    char *path; /* Owned. */
    enum proxy_lookup_type question;
    int status;           /* 0 if the lookup succeeded; otherwise a negative errno. */
    uint32_t type;        /* PROXY_LOOKUP_PATH: enum lock_node_type. */
    bool exists;          /* PROXY_LOOKUP_PATH: a stored file or a held lock exists at the path. */
    bool ends_with_holds; /* PROXY_LOOKUP_PATH: the name will be free when its holds end. */
    uint32_t uid, gid, perm;
    bool is_implicit; /* The directory exists only for the locks in it. */
    bool has_match;   /* PROXY_LOOKUP_OWNER, PROXY_LOOKUP_HOLD: a matching hold or waiter exists. */
    bool is_own;      /* All matching holds and waiters belong to the requesting user. */
};

struct proxy_facts {
    struct proxy_fact *list; /* In the order of the lookups. */
    size_t n;
};

/* ---- Authorization ---- */

enum proxy_verdict {
    PROXY_ALLOW,
    PROXY_DENY,    /* The request is denied; *ret_why has the error message. */
    PROXY_UNKNOWN, /* A lookup failed; the client may retry. */
};

/* Return true for the kind of break that the mount forwards with LOCK_F_TEAM. */
bool proxy_is_team_break(const Hf__Command *c);

/* Return true if the directory of `path` lets the user break its lock. */
bool proxy_user_may_break(const struct access_user *u,
                          const struct proxy_facts *facts,
                          struct bytes path);

/* Return true if an unprivileged user may send this kind of command at all. */
bool proxy_allows_command(const Hf__Command *c, const char **ret_why);

/* Return true if an unprivileged user may send this query, which must name its target
 * by path. */
bool proxy_allows_query(const Hf__Query *q);

/* Authorize a command, given the results of the lookups from proxy_lookups_for_command().
 *
 * @c: modified. An acquire gets the gid that a new file would get. A command for a hold that was
 * not found is changed so that it cannot match another user's later hold. */
enum proxy_verdict proxy_authorize_command(const struct access_user *u,
                                           const struct proxy_facts *facts,
                                           Hf__Command *c,
                                           const char **ret_why);
enum proxy_verdict proxy_authorize_query(const struct access_user *u,
                                         const struct proxy_facts *facts,
                                         const Hf__Query *q,
                                         const char **ret_why);

/* Return true if the lock owner string ends as the CLI generates it for this user: ":UID:" and 16
 * hexadecimal digits. */
bool proxy_is_own_owner(const struct access_user *u, struct bytes owner);

#endif
