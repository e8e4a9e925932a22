/* View state of `holdfast top`: sorting, search, scrolling, key bindings and rendering. */
#ifndef HOLDFAST_TOOLS_CLI_TOP_VIEW_H
#define HOLDFAST_TOOLS_CLI_TOP_VIEW_H

#include "tools/cli/term/keys.h"
#include "tools/cli/top/model.h"
#include "tools/cli/top/top_users.h"

#include "raftstore/base/buf.h"

#define TOP_SEARCH_BYTES 128u

enum top_sort { TOP_BY_TAKEN, TOP_BY_WAITERS, TOP_BY_NAME, TOP_BY_AGE, TOP_BY_LEFT };

/* Time and cluster health to show in one frame. */
struct top_frame_info {
    uint64_t now_ms;     /* CLOCK_BOOTTIME. */
    uint64_t wall_ms;    /* Unix time. */
    uint64_t counted_ms; /* Period that the grant counts cover; at most a minute. */
    const char *health;
    const char *why;               /* Why the cluster is unreachable, or "". */
    bool alarm;                    /* Highlight the health line. */
    bool reading;                  /* The first listing is still incomplete. */
    const struct top_users *users; /* NULL = none. */
};

struct top_view {
    enum top_sort sort;
    char search[TOP_SEARCH_BYTES]; /* Filter on lock name, owner or note; "" = none. */
    bool searching;                /* The user is typing the filter. */
    bool helping;
    bool noted;    /* A note has been displayed, so the NOTE column stays visible. */
    size_t first;  /* Index of the first visible lock, or of the first row if there is one lock. */
    size_t n_seen; /* Number of locks in the last frame. */
    struct top_lock **order; /* Owned array, valid until the next top_model_refresh(). */
    size_t n;
};

/* ---- view.c ---------------------------------------------------------------------------------- */

void top_view_deinit(struct top_view *v);

/* Filter and sort the locks.  Call this after each top_model_refresh(). */
void top_view_sort(struct top_view *v, const struct top_model *b);

enum top_action { TOP_NOTHING, TOP_DRAW, TOP_SORT, TOP_REDRAW, TOP_QUIT };

/* Handle a key press.  Return: the action that the caller must take. */
enum top_action top_view_key(struct top_view *v, const struct key *key);

/* ---- render.c -------------------------------------------------------------------------------- */

/* Format a duration in whole seconds, to match the screen's refresh rate. */
void top_write_span(uint64_t ms, char out[32]);

/* Render a frame of exactly `height` lines, each at most `width` columns wide.  The only escape
 * sequences used are SGR attributes.
 *
 * @lines: `height` buffers, which are overwritten. */
void top_view_draw(struct top_view *v,
                   const struct top_model *b,
                   const struct top_frame_info *info,
                   size_t width,
                   size_t height,
                   struct buf *lines);

/* Print all locks on stdout as a plain table. */
void top_view_print(const struct top_view *v,
                    const struct top_model *b,
                    const struct top_frame_info *info);

#endif
