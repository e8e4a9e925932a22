/* Feeds a history with a synthetic log, and searches it. */
#ifndef HOLDFAST_TESTS_UNIT_HISTORY_HARNESS_H
#define HOLDFAST_TESTS_UNIT_HISTORY_HARNESS_H

#include "raftstore/base/clock.h"
#include "raftstore/history/history.h"

#define DAY_NS (86400 * NS_PER_S)

struct history_rig {
    uv_loop_t loop;
    char directory[64];
    struct history_config config;
    struct history *history;
    struct history_position at;
};

struct history_result {
    bool is_done;
    bool is_interrupted;
    uint64_t n_steps;
    uint64_t cursor;
    uint64_t n_records;
    uint64_t n_names;
    uint64_t n_outages;
    uint64_t n_spanning;          /* Records that span an outage. */
    uint64_t keys[LOCK_LIST_MAX]; /* Each record's token, or each name's milliseconds waited. */
    uint64_t n_holds;             /* The sum of a summary. */
    unsigned gaps[4];             /* For each reason, a bit for each share that has a gap. */
};

/* Start an empty history that keeps 30 days. */
void history_rig_open(struct history_rig *rig, uint64_t size_mib);
void history_rig_close(struct history_rig *rig);

/* Restart the history, with the log at its beginning. */
void history_rig_restart(struct history_rig *rig);

/* Append a log entry that ends a hold, `held_ns` after the previous entry. */
void history_rig_hold(struct history_rig *rig,
                      const char *path,
                      uint64_t held_ns,
                      struct lock_record record);

/* Create a search that fills `ret`. */
struct history_task *history_rig_task(const Hf__Query *query, struct history_result *ret);

/* Submit such a search, and wait for it. */
void history_rig_run(struct history_rig *rig, struct history_task *task);

/* Return the wall-clock time `ago_ns` before the last entry. */
uint64_t history_rig_wall_ns(const struct history_rig *rig, uint64_t ago_ns);

/* Return the first page for a path. */
struct history_result history_rig_search(struct history_rig *rig, const char *path, bool summary);

/* Return the size of the database and its write-ahead log. */
uint64_t history_rig_bytes(const struct history_rig *rig);

#endif
