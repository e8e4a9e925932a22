/* Divides the writes of a descriptor into commands and notes.  Performs no I/O.
 *
 * Runtimes split and join writes, so a line is the unit.  Programs may also omit the newline, so an
 * open line takes effect as early as it can, and again if it grows:
 *
 * | open line                             | takes effect                                         |
 * |---------------------------------------|------------------------------------------------------|
 * | a command                             | immediately                                          |
 * | a command that ends in a blank        | once it is complete; the acquirer's `renew` at once  |
 * | the beginning of a verb               | once it is known to be a command or a note           |
 * | a note                                | each write as a note, and the whole line at its end  |
 *
 * A newline, fsync(2) or close(2) ends every wait.  A write that starts with a verb starts a line,
 * unless a blank separates that verb from the text of an open note. */
#ifndef HOLDFAST_FS_CALLS_COMMAND_WRITE_LINES_H
#define HOLDFAST_FS_CALLS_COMMAND_WRITE_LINES_H

#include "fs/calls/command/write_command.h"
#include "fs/locks/file/open_line.h"

/* Limits for one call, which otherwise fails with EFBIG.  Each step is a command to the cluster, and
 * some complete recursively.  The size leaves room for that many notes and commands. */
#define WRITE_STEPS_MAX 1024u
#define WRITE_BYTES_MAX (160u * 1024u)

struct write_context {
    bool follows_seek; /* The write does not continue a note. */
    bool
        is_for_lease; /* The data cannot be contents, so `renew` may have capitals or end in NUL. */
    bool is_acquirer; /* The descriptor has acquired the lease, so `renew` awaits no token. */
    bool needs_token; /* A command of this caller is incomplete without a token. */
};

/* The meaning of one call.  Free it with write_plan_deinit(). */
struct write_plan {
    int error;                     /* EINVAL or EFBIG; then no step may run. */
    struct written_command *steps; /* Owned, with their notes. */
    size_t n_steps, n_steps_alloc;
    struct open_line next;    /* The descriptor's line after the call. */
    bool starts_with_command; /* The first line is a command, which may be invalid or incomplete. */
    bool ends_in_note;        /* The write leaves a line open that cannot become a command. */
    bool renews;              /* Any line is `renew` or `keep`. */
};

/* Interpret a write of at least one byte. */
void write_plan_of_write(const struct open_line *line,
                         struct bytes data,
                         struct write_context context,
                         struct write_plan *ret);

/* Interpret fsync(2) or close(2).  A command can still be continued afterwards, because a shell
 * closes a duplicate of the descriptor after each write. */
void write_plan_of_flush(const struct open_line *line, struct write_plan *ret);

void write_plan_deinit(struct write_plan *plan);

#endif
