/* Who may do what: subjects have roles, roles allow and deny verbs on path prefixes.
 *
 * Pure but for policy_load() and policy_log_doubts().  A policy doesn't change once made; it may be read by several
 * threads.
 *
 * The decision: collect the subject's roles (those of its token that the policy knows, and those of
 * each binding that matches its name); if a deny rule of any of them matches verb and path: no;
 * else if an allow rule of any matches: yes; else: no.  The order of things in the file means
 * nothing.
 *
 * Who acquires the lock of a tree, "jobs/.holdfast" (raftstore/base/lock_name.h), keeps others from all in
 * it: so a deny rule for anything in there matches as well.
 *
 * A rule's path covers that path and everything below it: "jobs" covers "jobs" and "jobs/a", not
 * "jobsite"; "/" covers everything.  Verbs are independent of each other: who may acquire can't
 * read unless allowed to.  The file's format is in holdfast-policy(5).
 *
 * Names that Unicode calls canonically equal are the same name here, for paths, subjects and roles,
 * though they are different locks: a deny that holds for one spelling alone would hold for nobody who
 * types the other. */
#ifndef HOLDFAST_AUTH_POLICY_H
#define HOLDFAST_AUTH_POLICY_H

#include "raftstore/base/buf.h"
#include "raftstore/base/bytes.h"

#include <stdbool.h>
#include <stddef.h>

#define POLICY_BYTES_MAX (1024 * 1024)
#define POLICY_TOO_LONG  "longer than 1 MiB"

enum policy_verb {
    POLICY_READ,    /* See that it is held, by whom; watch it; list it. */
    POLICY_ACQUIRE, /* Acquire, renew, release (what one acquired oneself). */
    POLICY_BREAK,   /* Take somebody else's hold away. */
    POLICY_ADMIN,   /* Members, snapshots, leadership: on the path "". */
    POLICY_N_VERBS,
};

/* Where a subject's name comes from; names of one kind never match bindings of the other. */
enum policy_kind {
    POLICY_TOKEN,       /* "sub" of a token. */
    POLICY_CERTIFICATE, /* Kind and name in a client's certificate: "mount/web1". */
};

struct policy_subject {
    enum policy_kind kind;
    const char *name;         /* Borrowed. */
    const char *const *roles; /* Borrowed: roles that came with it (in the token). */
    size_t n_roles;
};

struct policy;

/* Is this the name of a certificate, as bindings and policy_subject have it: KIND/NAME with node,
 * mount, gateway or client as the kind (a NAME has no slash)? */
bool policy_certificate_valid(const char *name);

/* Parse a policy, however its file was saved (raftstore/base/text_file.h).
 *
 * @ret_message: on failure, what is wrong and in which line, owned by the caller.
 * Return: 0, *ret_policy is the caller's; -EINVAL. */
int policy_parse(struct bytes text, struct policy **ret_policy, char **ret_message);

/* Read and parse a file.  Blocks (for a worker thread, or before the loop runs).
 *
 * Return: as policy_parse(); a negative errno of reading. */
int policy_load(const char *path, struct policy **ret_policy, char **ret_message);

/* Judge a file for the --check of a program (raftstore/base/option_check.h).
 *
 * @name: of the option that names the file. */
void policy_check(const char *name, const char *path);

void policy_free(struct policy *policy); /* NULL is fine. */

/* Places that can hardly mean what they say, such as a path with an invisible character: sentences
 * without a full stop that begin with the line.  They count as they are written. */
size_t policy_n_doubts(const struct policy *policy);
const char *policy_doubt(const struct policy *policy, size_t i); /* Lives as long as the policy. */

/* Say them in the log. */
void policy_log_doubts(const struct policy *policy, const char *path);

/* Does `prefix` cover this path, byte by byte: is it equal, or above it? */
bool policy_path_covers(struct bytes prefix, struct bytes path);

/* May this subject do that?
 *
 * @path:        of a lock or directory, as in the table ("jobs/nightly"; leading '/' are dropped);
 *               empty = the root.  One that is no path (empty, "." or ".." components) is denied.
 *               A listing needs the question for each of its entries: a deny may lie below.
 * @explanation: NULL, or one sentence is appended, without a full stop. */
bool policy_allows(const struct policy *policy,
                   const struct policy_subject *subject,
                   enum policy_verb verb,
                   struct bytes path,
                   struct buf *explanation);

/* "read", "acquire", "break", "admin".  Return: 0; -EINVAL. */
int policy_verb_parse(const char *word, enum policy_verb *ret_verb);
const char *policy_verb_name(enum policy_verb verb);

#endif
