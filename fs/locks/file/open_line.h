/* What a descriptor has written of a command or note without a newline (fs/calls/command/write_lines.h). */
#ifndef HOLDFAST_FS_LOCKS_FILE_OPEN_LINE_H
#define HOLDFAST_FS_LOCKS_FILE_OPEN_LINE_H

#include "raftstore/base/buf.h"

/* The values are saved. */
enum line_state {
    LINE_NONE,    /* The descriptor has written nothing. */
    LINE_ENDED,   /* The next write starts a line. */
    LINE_WAITING, /* `text` has not taken effect as a whole. */
    LINE_DONE,    /* `text` came in one write, and has taken effect. */
    LINE_JOINED,  /* `text` came in several writes, and has taken effect. */
    LINE_FLUSHED, /* fsync(2) or close(2) has ended a note, whose newline may still follow. */
};

struct open_line {
    enum line_state state;
    struct buf text; /* The line, after any earlier lines of the same note. */
    uint64_t end;    /* The file offset after the latest write. */
    struct buf note; /* The descriptor's latest note. */
};

static inline void open_line_deinit(struct open_line *line)
{
    buf_deinit(&line->text);
    buf_deinit(&line->note);
}

#endif
