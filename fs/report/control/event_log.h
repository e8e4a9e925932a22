/* An append-only stream of lines that retains its last megabyte, with independent readers. Performs
 * no I/O.
 *
 * A reader's file offsets are positions in the stream. If its position has been discarded, because
 * it fell behind or started late at 0, it gets a line "... event=gap bytes=N" and continues at the
 * next whole line after the gap. Its offsets are then `shift` below the positions until it seeks,
 * that is, reads at an offset other than the end of its last read.  A line in a directory that the
 * reader may not list is skipped in the same way, but silently. */
#ifndef HOLDFAST_FS_REPORT_CONTROL_EVENT_LOG_H
#define HOLDFAST_FS_REPORT_CONTROL_EVENT_LOG_H

#include "raftstore/base/buf.h"

#include <sys/queue.h>

#define EVENT_LOG_CHUNK_BYTES (64u * 1024u)
#define EVENT_LOG_CHUNKS_MAX  16u
/* Upper bound on the length of the "event=gap" line, which reports discarded events. */
#define EVENT_LOG_GAP_BYTES 128u

struct event_chunk {
    TAILQ_ENTRY(event_chunk) link;
    uint64_t begin; /* Position of the first byte, which starts a line. */
    size_t size;
    struct buf guards; /* For each line that not every user may see: its position and modes. */
    char data[EVENT_LOG_CHUNK_BYTES];
};
TAILQ_HEAD(event_chunk_list, event_chunk);

struct event_log {
    struct event_chunk_list chunks; /* Oldest first. */
    unsigned n_chunks;
    uint64_t begin;        /* Position of the first retained byte. */
    uint64_t end;          /* Position after the last byte. */
    bool has_private_line; /* Since event_log_clear(), a line has been hidden from some user. */
};

/* A reader's position. A zeroed struct reads from the beginning. */
struct event_reader {
    struct buf credentials; /* Of the user who opened the file (base/credentials.h). */
    uint64_t next;          /* Offset after the last read. */
    /* Added to the reader's file offset to get the position in the stream; non-zero after the
     * reader has skipped discarded lines. */
    uint64_t shift;
    bool mid_line; /* The last read ended inside a line. */
    /* The "event=gap" line that tells this reader how many bytes it missed; empty if none. */
    struct buf gap;
    uint64_t gap_at; /* File offset of `gap`. */
};

void event_log_init(struct event_log *l);

/* Discard all lines and restart positions at 0. The log must have no readers. */
void event_log_clear(struct event_log *l);

/* Make an empty log continue the previous daemon's stream at `position`. */
void event_log_resume(struct event_log *l, uint64_t position);

/* Append the last whole lines to `out`, at most `size` bytes. */
void event_log_last(const struct event_log *l, size_t size, struct buf *out);

/* Append to `out` what hides the lines from `position` on, for event_log_restore_guards(). */
void event_log_save_guards(const struct event_log *l, uint64_t position, struct buf *out);

/* Hide lines of the last event_log_add() as the previous daemon did. */
void event_log_restore_guards(struct event_log *l, struct bytes guards);

/* Append newline-terminated lines, at most EVENT_LOG_CHUNK_BYTES per call. */
void event_log_add(struct event_log *l, struct bytes lines);

/* Show the last `size` bytes only to the users whom `modes` (base/credentials.h) allow. */
void event_log_guard(struct event_log *l, size_t size, struct bytes modes);

/* Read from `offset`. Appends nothing at the end of the stream.
 *
 * @wall_ms: the timestamp for a gap line.
 * @out: at most `size` bytes are appended. */
void event_log_read(const struct event_log *l,
                    struct event_reader *r,
                    uint64_t offset,
                    size_t size,
                    uint64_t wall_ms,
                    struct buf *out);

/* Return true if the reader has unread data.  This skips the lines that it may not see. */
bool event_log_has_more(const struct event_log *l, struct event_reader *r);

void event_reader_deinit(struct event_reader *r);

#endif
