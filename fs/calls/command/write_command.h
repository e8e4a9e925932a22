/* Parses the commands that programs write to a lock file. Performs no I/O.
 *
 *     renew [DURATION] [TOKEN]   keep [TOKEN]   release [TOKEN]
 *
 * DURATION has a unit ("90s"); TOKEN is a plain number. If the first word is not a command, the
 * whole text is a note. A command with invalid arguments is an error, so that a mistyped argument
 * never becomes a note. */
#ifndef HOLDFAST_FS_CALLS_COMMAND_WRITE_COMMAND_H
#define HOLDFAST_FS_CALLS_COMMAND_WRITE_COMMAND_H

#include "raftstore/base/bytes.h"

#include <stdint.h>

/* Fencing tokens start at the time in microseconds since 1970, so they have 16 digits from 2001 on.
 * A shorter number, as in "release 2024", does not make text a command. */
#define COMMAND_TOKEN_DIGITS 16u
#define COMMAND_TOKEN_MIN    UINT64_C(1000000000000000)

enum command_verb {
    COMMAND_NOTE,
    COMMAND_RENEW,
    COMMAND_KEEP,
    COMMAND_RELEASE,
    COMMAND_RENAME, /* From rename(2); never parsed from text. */
    COMMAND_LINK,   /* From link(2); never parsed from text. */
};

struct written_command {
    enum command_verb verb;
    uint64_t ttl_ms;       /* RENEW: the new TTL; 0 keeps the current one. */
    uint64_t token;        /* The fencing token given with the command; 0 if none. */
    struct bytes note;     /* COMMAND_NOTE: the note's text; points into the parsed data. */
    uint64_t mtime_ns;     /* RENEW: the new mtime; 0 means the time of the renewal. */
    uint64_t to_parent_id; /* ID of the directory of `to`. */
    const char *to;        /* RENAME, LINK: the destination path. */
    uint32_t kind;         /* LINK: the new hold's enum lock_kind. */
    uint64_t only;         /* The hold must have this token; 0 accepts any. */
    bool pins;             /* RENEW, KEEP: a program has written the command. */
    bool unlinks;          /* RELEASE: the call is unlink(2). */
    bool touches_file;     /* RENEW: also set the mtime of the lease's file. */
};

/* Parse one command or note, ignoring one trailing newline.
 *
 * Return: 0; -EINVAL if a command has invalid arguments; -EFBIG if a note is too long. */
int command_parse(struct bytes text, struct written_command *ret_command);

/* Return the verb that is the first word of `line`, or COMMAND_NOTE. */
enum command_verb command_verb_of(struct bytes line);

/* Return true if `line` has only blanks and the beginning of a verb, either of which may be missing. */
bool command_may_follow(struct bytes line);

/* If `line`, which has no newline, is a valid `renew` apart from capitals in its verb and trailing NUL
 * bytes, correct the verb and turn those bytes into newlines.  Return: true if it is. */
bool command_normalize_renew(char *line, size_t size);

#endif
