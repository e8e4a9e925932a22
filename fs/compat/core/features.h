/* Reports which features an older cluster lacks.
 *
 * The cluster's feature level is the newest feature set that all nodes support.  It may be unknown
 * before the first session, and a new cluster raises it only when a session opens.  Unless stated
 * otherwise, a feature counts as missing until a node has reported its level. */
#ifndef HOLDFAST_FS_COMPAT_CORE_FEATURES_H
#define HOLDFAST_FS_COMPAT_CORE_FEATURES_H

#include <stdbool.h>

struct fs;

/* Small files.  False before the first session, when an older cluster rejects the command.
 * Afterwards the real level applies, because a rejected release would leave its lock held. */
bool cluster_lacks_files(const struct fs *fs);

/* Tree locks.  False before the first session. */
bool cluster_lacks_tree_locks(const struct fs *fs);

/* File and directory IDs in commands and queries. */
bool cluster_lacks_ids(const struct fs *fs);

/* Like cluster_lacks_ids(), but false before the first session, when an older cluster rejects the
 * command that uses IDs. */
bool cluster_known_to_lack_ids(const struct fs *fs);

/* The check that a rename in a sticky directory replaces an entry of its own user. */
bool cluster_lacks_sticky_check(const struct fs *fs);

/* Blocking requests that overtake the waiter for a tree lock. */
bool cluster_lacks_overtaking(const struct fs *fs);

/* The names of the user and the program in a hold. */
bool cluster_lacks_holder_names(const struct fs *fs);

/* LOCK_F_FOLLOW and LOCK_F_CHECK_PARENT. */
bool cluster_lacks_name_rules(const struct fs *fs);

/* Preconditions in commands. */
bool cluster_lacks_preconditions(const struct fs *fs);

/* The list of the locks that a change relies on. */
bool cluster_lacks_fence_lists(const struct fs *fs);

/* LOCK_F_PIN and LOCK_F_UNPINNED. */
bool cluster_lacks_pins(const struct fs *fs);

#endif
