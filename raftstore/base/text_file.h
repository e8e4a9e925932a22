/* Reads user-edited text files such as policies, key sets and certificates.
 *
 * Byte order marks and CR or CRLF line endings are normalized. UTF-16 and binary files are rejected
 * with an error message. */
#ifndef HOLDFAST_BASE_TEXT_FILE_H
#define HOLDFAST_BASE_TEXT_FILE_H

#include "raftstore/base/buf.h"

#include <stddef.h>

/* Remove a byte order mark and convert line endings to '\n', in place. Pure.
 * Return: NULL, or a static error message to print after "FILE: ". */
const char *text_file_clean(struct buf *text);

/* Append the raw content of a file. Blocks.
 * Return: 0; -EFBIG if it exceeds `bytes_max`; another negative errno. */
int text_file_read(const char *path, size_t bytes_max, struct buf *ret_text);

#endif
