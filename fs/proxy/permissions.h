/* What an ordinary user may ask the cluster for by way of the mount: what the file system offers him.
 * Pure.
 *
 * | request                           | allowed if                                                  |
 * |-----------------------------------|-------------------------------------------------------------|
 * | status, members, sessions, counts | always: `.holdfast` tells everybody                         |
 * | show, list                        | he can walk there; what he can't read is left out           |
 * | follow events                     | he can walk to `.holdfast/events`, which tells the same     |
 * | open, keep, close a session       | it is one of his own                                        |
 * | acquire                           | he could make the file, or lock one that is there           |
 * | renew, release, convert, note     | the hold is his                                             |
 * | all else                          | never                                                       |
 *
 * He can walk to a path if he may search each directory above it.  He could make the file if its
 * directory is writable for him, and lock one that is there if he may read or write it; but a lease, as
 * O_EXCL makes it, is always a new file.  Missing parents need the right to write to the last directory
 * that exists.  The tree of a directory with the sticky bit is its owner's: others would keep people from what is
 * theirs.
 *
 * An owner's text names a hold to whoever knows it, and everybody can read it.  So one that another user
 * has at that path is refused.  A text that ends in ":UID:" and 16 hexadecimal digits is its user's
 * alone, and needs no question. */
#ifndef HOLDFAST_FS_PROXY_PERMISSIONS_H
#define HOLDFAST_FS_PROXY_PERMISSIONS_H

#include "fs/core/user_access.h"
#include "holdfast.pb-c.h"
#include "raftstore/base/bytes.h"
#include "raftstore/wire/codes.h"

#include <stdbool.h>
#include <sys/types.h>

/* May he read what stands there? */
bool relay_user_reads(const struct relay_user *u, const Hf__Node *node);

/* ---- What must be known ------------------------------------------------------------------- */

enum relay_question {
    RELAY_PLACE, /* What stands at the path? */
    RELAY_OWNER, /* Who has this owner's text there? */
    RELAY_HOLD,  /* Whose is the hold with this token? */
};

/* Of each path of a command: its directories, itself, and its owner. */
#define RELAY_FACTS_MAX (WIRE_POOL_MAX * 18u)

struct relay_ask {
    enum relay_question question;
    struct bytes path;  /* Borrowed from the request. */
    struct bytes owner; /* OWNER. */
    uint64_t token;     /* HOLD. */
};

struct relay_questions {
    struct relay_ask list[RELAY_FACTS_MAX];
    size_t n;
};

/* To judge a command, or a query of what stands at a path.  None: it needs no question. */
void relay_ask_command(const struct relay_user *u,
                       const Hf__Command *c,
                       struct relay_questions *ret_questions);
void relay_ask_query(const Hf__Query *q, struct relay_questions *ret_questions);

struct relay_fact {
    char *path; /* Owned. */
    enum relay_question question;
    int status;    /* Of the answer, as client_reply.status. */
    uint32_t type; /* PLACE: enum wire_node_type. */
    bool stands;   /* PLACE: a file, held or not. */
    uint32_t uid, gid, perm;
    bool is_there; /* OWNER, HOLD: there is such a hold, or one who waits for it, */
    bool is_own;   /* and all of them are this user's. */
};

struct relay_facts {
    struct relay_fact *list;
    size_t n;
};

/* ---- Judging ------------------------------------------------------------------------------ */

enum relay_verdict {
    RELAY_YES,
    RELAY_NO,      /* *ret_why says why. */
    RELAY_UNKNOWN, /* The cluster did not answer: later, perhaps. */
};

/* Is it one of the commands that he may send at all? */
bool relay_offers(const Hf__Command *c, const char **ret_why);

/* May an ordinary user send a SHOW or LIST query of this form?  It must name its target by path. */
bool relay_offers_query(const Hf__Query *q);

/* With the answers to relay_ask_command().  What is unsure by then is made so that it can't touch
 * others' holds.
 *
 * @c: its gid is set as for a new file. */
enum relay_verdict relay_judge_command(const struct relay_user *u,
                                       const struct relay_facts *facts,
                                       Hf__Command *c,
                                       const char **ret_why);
enum relay_verdict relay_judge_query(const struct relay_user *u,
                                     const struct relay_facts *facts,
                                     const Hf__Query *q,
                                     const char **ret_why);

#endif
