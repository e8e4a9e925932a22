/* Measures, pads and truncates UTF-8 text by terminal columns.  Performs no I/O.
 *
 * The widths come from libunistring, so they do not depend on the locale.
 *
 * ASCII bypasses the library.  Building and printing a table of 100,000 rows and 5 columns thus takes
 * 1.17 billion instructions, compared with 1.85 billion if u8_width() measures each cell (callgrind,
 * -O3).  test_cli_text.c compares the results. */
#ifndef HOLDFAST_TOOLS_CLI_TERM_TEXT_WIDTH_H
#define HOLDFAST_TOOLS_CLI_TERM_TEXT_WIDTH_H

#include "raftstore/base/buf.h"

/* Return the width in columns of text that is already escaped. */
size_t text_width(struct bytes text);

enum text_width_cut {
    TEXT_CUT_END,
    TEXT_CUT_BEGINNING,
    /* Like TEXT_CUT_END, unless that hides the last word, such as a holder's host.  The word then
     * gets up to half of the width. */
    TEXT_CUT_BEFORE_LAST_WORD,
};

/* Append `value`, escaped and padded with spaces to exactly `width` columns.  Longer text is
 * truncated with an ellipsis at the place that `cut` selects. */
void text_width_fit(struct buf *out, struct bytes value, size_t width, enum text_width_cut cut);

/* Like text_width_fit(), for text that is already escaped. */
void text_width_fit_escaped(struct buf *out,
                            struct bytes all,
                            size_t width,
                            enum text_width_cut cut);

#endif
