/* Fits the text lines of `holdfast status` to the terminal's width. */
#ifndef HOLDFAST_TOOLS_CLI_STATUS_WRAP_H
#define HOLDFAST_TOOLS_CLI_STATUS_WRAP_H

/* Print a line and a newline.  On a terminal, wrap it between words and indent the continuation. */
[[gnu::format(printf, 1, 2)]] void print_wrapped(const char *format, ...);

#endif
