/* What `top` knows: who holds and who waits for each lock, and how often it was taken lately.  Pure.
 *
 * It is filled from lists that the cluster gives, and kept up by events.  Both come on ways of their
 * own, so an event may be older than the list that came before it, or newer than one that comes after:
 *
 *     every event is applied, in the order of the log;
 *     while a list is under way, events are kept, and applied once more when it has come.
 *
 * Each event settles its own hold or waiter and touches no other, so the last word about each is the
 * log's last word, whatever was in the list.  Where an event does not tell enough (a part of a file was
 * unlocked, a mode changed, one of more than it lists), the cluster is to be asked about that lock: it is
 * unsure.  No event has a note: they are asked for where somebody looks (board_want_notes()).
 *
 * Times: `wall_ms` since 1970, by the cluster's clock; `now_ms` by this machine's CLOCK_BOOTTIME. */
#ifndef HOLDFAST_TOOLS_CLI_TOP_MODEL_H
#define HOLDFAST_TOOLS_CLI_TOP_MODEL_H

#include "raftstore/base/bytes.h"

#include "holdfast.pb-c.h"

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>
#include <uthash.h>

#define BOARD_SLOTS   12u /* Of which a minute consists. */
#define BOARD_SLOT_MS 5000u

/* Notes of shorter holds are not asked for: the cluster has better things to do than to describe locks
 * that change hands faster than anybody reads. */
#define BOARD_NOTE_MS 1000u

/* Who holds a lock, or waits for it. */
struct board_party {
    TAILQ_ENTRY(board_party) link;
    uint64_t key[2]; /* A hold: token and first byte; a waiter: session and its request's number. */
    uint64_t since_wall_ms;
    uint64_t ends_ms; /* By `now_ms`; 0: with its session, or it waits. */
    uint64_t told_ms; /* When it was told last, by `now_ms`. */
    char *note;       /* Owned, with a NUL behind it: of a hold; what others chose.  NULL: none. */
    size_t note_size;
    bool is_noted; /* That is known. */
    uint32_t mode;
    uint32_t limit;
    unsigned round; /* board.round when it was told last. */
    size_t size;    /* Of the owner's text. */
    char owner[];   /* With a NUL behind it; what others chose. */
};
TAILQ_HEAD(board_parties, board_party);

struct board_lock {
    struct board_parties holds;
    struct board_parties waiters; /* In the order of the queue. */
    unsigned n_holds;
    unsigned n_waiters;
    uint64_t more_holds; /* Beyond these: the cluster tells of a thousand only. */
    uint64_t more_waiters;
    uint32_t taken[BOARD_SLOTS]; /* Grants in each part of the last minute. */
    uint32_t n_taken;            /* Their sum, as of the last board_refresh(). */
    uint64_t slot;               /* The latest one. */
    bool is_unsure;
    TAILQ_ENTRY(board_lock) unsure; /* If so. */
    UT_hash_handle hh;
    size_t size; /* Of the path. */
    char path[]; /* With a NUL behind it. */
};

struct board {
    struct bytes prefix;             /* What it shows begins so; borrowed. */
    struct board_lock *locks;        /* By path. */
    TAILQ_HEAD(, board_lock) unsure; /* Of which the cluster is to be asked. */
    struct board_lock **by_name;     /* Owned. */
    size_t n_by_name;                /* The first ones are in order, */
    size_t n_fresh;                  /* these behind them are not. */
    size_t n_alloc;
    unsigned round; /* Counts the lists of all. */
    /* As of the last board_refresh(): */
    uint64_t n_held;    /* Locks. */
    uint64_t n_waiting; /* Requests. */
    uint64_t n_taken;   /* Grants in the last minute. */
};

/* @prefix: lives as long. */
void board_init(struct board *b, struct bytes prefix);
void board_deinit(struct board *b);

/* Something has happened.
 *
 * @again: it was applied before, when it came. */
void board_event(struct board *b, const Hf__Event *event, uint64_t now_ms, bool again);

/* What stands at a path, from a list or a question about it; the events that came since it was asked for
 * are to be applied again then. */
void board_node(struct board *b, const Hf__Node *node, uint64_t now_ms);

/* Somebody wants to know the notes of this lock.  If one is not known though that hold is not new, the lock
 * is unsure.
 *
 * Return: it was not unsure before. */
bool board_want_notes(struct board *b, struct board_lock *l, uint64_t now_ms);

/* A list of all begins, and has come whole: who is in none of both, list and events, is gone. */
void board_list_begin(struct board *b);
void board_list_end(struct board *b);

/* Put locks in order, count, and forget those that nobody holds and that were not taken lately. */
void board_refresh(struct board *b, uint64_t now_ms);

#endif
