/* What `top` shows of a board, and what keys do to that.  Pure. */
#ifndef HOLDFAST_TOOLS_CLI_TOP_VIEW_H
#define HOLDFAST_TOOLS_CLI_TOP_VIEW_H

#include "tools/cli/term/keys.h"
#include "tools/cli/top/model.h"

#include "raftstore/base/buf.h"

#define TOP_SEARCH_BYTES 128u

enum top_sort { TOP_BY_TAKEN, TOP_BY_WAITERS, TOP_BY_NAME, TOP_BY_AGE, TOP_BY_LEFT };

/* Of one moment, beside the board. */
struct top_news {
    uint64_t now_ms;     /* CLOCK_BOOTTIME. */
    uint64_t wall_ms;    /* Since 1970. */
    uint64_t counted_ms; /* For so long it is known what was taken; a minute at most. */
    const char *health;
    const char *why; /* Nobody answers; or "". */
    bool alarm;      /* Something is wrong. */
    bool reading;    /* The board is not whole yet. */
};

struct top_view {
    enum top_sort sort;
    char search[TOP_SEARCH_BYTES]; /* Only locks with it in their name or an owner; "" = all. */
    bool searching;                /* It is being typed. */
    bool helping;
    bool noted;    /* Some hold that was seen had a note: from then on they have a column. */
    size_t first;  /* The first lock that is seen; if there is only one: its first row. */
    size_t n_seen; /* Locks of the last picture. */
    struct board_lock **order; /* Owned; until the board's next refresh. */
    size_t n;
};

/* ---- view.c ------------------------------------------------------------------------- */

void top_view_deinit(struct top_view *v);

/* Choose and sort; after each board_refresh(). */
void top_view_sort(struct top_view *v, const struct board *b);

enum top_action { TOP_NOTHING, TOP_DRAW, TOP_SORT, TOP_REDRAW, TOP_QUIT };

/* Somebody typed this.  Return: what is to be done now. */
enum top_action top_view_key(struct top_view *v, const struct key *key);

/* ---- render.c ---------------------------------------------------------------------- */

/* How long something takes, in whole seconds: it is looked at each second. */
void top_write_span(uint64_t ms, char out[32]);

/* Make a picture: exactly `height` lines of at most `width` columns, with attributes (SGR) but no other
 * sequences.
 *
 * @lines: `height` buffers, which are emptied first. */
void top_view_draw(struct top_view *v,
                   const struct board *b,
                   const struct top_news *news,
                   size_t width,
                   size_t height,
                   struct buf *lines);

/* Print all of it as a table. */
void top_view_print(const struct top_view *v, const struct board *b, const struct top_news *news);

#endif
