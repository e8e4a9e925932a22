/* Reserves descriptors 0, 1 and 2 when a program is started with them closed.
 *
 * Otherwise the next files opened would get those numbers, messages would be written into a socket
 * or the Raft log, and libuv would abort on closing them. */
#ifndef HOLDFAST_BASE_STDIO_FDS_H
#define HOLDFAST_BASE_STDIO_FDS_H

/* Open placeholders for closed standard descriptors. Call once at the start of main().
 *
 * Reads and writes on a placeholder fail, and exec closes it. */
void stdio_fds_reserve(void);

#endif
