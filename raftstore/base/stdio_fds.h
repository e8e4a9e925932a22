/* Standard input, output and error, where a program may be started without them.
 *
 * The next files that are opened would get their numbers.  Then what is meant for people is written
 * into a connection or a log of the store, and libuv ends a program that closes one of these. */
#ifndef HOLDFAST_BASE_STDIO_FDS_H
#define HOLDFAST_BASE_STDIO_FDS_H

/* Put something in the place of those that are closed.  Call it once, first in main().
 *
 * To read or write there fails, as it would without, and programs that are executed find them closed. */
void standard_files_fill(void);

#endif
