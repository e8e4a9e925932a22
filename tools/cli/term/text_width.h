/* Text in the columns of a terminal: characters of any script, some of them two columns wide, some
 * none.  Pure.
 *
 * How wide they are is known in the locale C.UTF-8; in another one each counts as one column. */
#ifndef HOLDFAST_TOOLS_CLI_TERM_TEXT_WIDTH_H
#define HOLDFAST_TOOLS_CLI_TERM_TEXT_WIDTH_H

#include "raftstore/base/buf.h"

/* Columns that this takes, when it was escaped. */
size_t cells_width(struct bytes text);

enum cells_cut { CELLS_CUT_END, CELLS_CUT_BEGINNING };

/* Append bytes for people, filled with blanks to exactly `width` columns; what is too long loses its
 * end or its beginning, and has an ellipsis there. */
void cells_add(struct buf *out, struct bytes value, size_t width, enum cells_cut cut);

#endif
