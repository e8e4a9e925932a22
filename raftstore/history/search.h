/* A search in progress, and the parts of its statements. */
#ifndef HOLDFAST_HISTORY_SEARCH_H
#define HOLDFAST_HISTORY_SEARCH_H

#include "raftstore/history/internal.h"

/* All statements take these parameters. */
#define SEARCH(s, sql)                                                                             \
    DB_QUERY((s)->db, sql, BLOB((s)->path), BLOB((s)->below_min), BLOB((s)->below_max),            \
             {(s)->since_ns}, {(s)->until_ns}, {(s)->q->failed}, BLOB((s)->credentials),           \
             {(s)->cursor}, BLOB((s)->parent), {(s)->old_token}, {(s)->count_max},                 \
             {(s)->task->type == HISTORY_SEARCH})
#define IS_NAME  " path = ?1"
#define IS_BELOW " path >= ?2 AND path < ?3"
/* The plus signs keep SQLite from choosing an index by path. */
#define IN_SCOPE " AND (+path = ?1 OR +path >= ?2 AND +path < ?3)"
/* The tree locks of the directories above the path, which also exclude its holders. */
#define ABOVE                                                                                      \
    " (WITH RECURSIVE a(n) AS (SELECT 0 UNION ALL SELECT n + instr(substr(?1, n + 1), x'2f') "     \
    "FROM a"                                                                                       \
    " WHERE instr(substr(?1, n + 1), x'2f')) SELECT CAST(substr(?1, 1, n) || "                     \
    "'" LOCK_COMPONENT_RESERVED "' AS BLOB) FROM a EXCEPT SELECT ?1)"
#define CONCERNS  " AND (+path = ?1 OR +path >= ?2 AND +path < ?3 OR +path IN" ABOVE ")"
#define IS_LISTED " AND NOT (?12 AND +share = 6)" /* Only other nodes get SHARE_KEPT. */
#define OVERLAPS  " AND start <= ?5 AND stop >= ?4"
#define READABLE  " AND (?7 = x'' OR readable(modes, ?7, ?1))"
#define MAY_HAVE_FAILED                                                                            \
    " AND (failed >= ?6 OR EXISTS (SELECT 1 FROM outages WHERE stamp >= start AND stamp < stop))"
#define MATCHES                                                                                    \
    " AND token < ?8 AND start <= ?5 AND (stop >= ?4 OR is_open)" MAY_HAVE_FAILED READABLE IS_LISTED

/* A plus sign removes the affinity of usage.share, which would prevent a search of the index. */
#define HOLDS_BY_PATH " FROM holds INDEXED BY holds_by_path WHERE"
#define HOLDS_SINCE                                                                                \
    " FROM holds INDEXED BY holds_by_age WHERE share IN (SELECT +share FROM usage) AND stop >= ?4"
#define GAPS_BY_PATH " FROM gaps INDEXED BY sqlite_autoindex_gaps_1 WHERE"
#define GAPS_SINCE   " FROM gaps INDEXED BY gaps_by_age WHERE stop >= ?4"
#define COUNT(rows)  "SELECT count(*) FROM (" rows " LIMIT ?11)"

struct history_search {
    struct history_db *db;
    struct history_task *task;
    const Hf__Query *q;
    Hf__History *page;
    struct bytes path, credentials;
    struct bytes below_min, below_max; /* The range of the paths below `path`. */
    struct bytes parent;               /* The directory of `path`, with its final slash. */
    uint64_t since_ns, until_ns;       /* Cluster times. */
    uint64_t cursor;
    uint64_t old_token; /* Of a hold that ended shortly before the period; 0 = none. */
    uint64_t count_max; /* Where COUNT() stops. */
    size_t limit;
    struct thinning *thinning;
    struct arena scratch; /* For a record that may not match. */
};

/* Return true if fewer rows end after the start of the period than the path has, and fewer than
 * `n_max`.  The counts grow in turns, so the cost is proportional to the smaller one. */
bool search_period_is_smaller(struct history_search *s, uint64_t n_max);

/* Set the totals of the page (summary.c). */
void summary_list(struct history_search *s);

/* Set the outages of the page (outages.c).  Another node gets the columns of each row instead. */
void outages_list(const struct history_search *s);

#endif
