/* Replays a recorded log of old_logs/ through the decoder and the apply path of a node.
 *
 * A log is a transcript.  Indented lines are output, and the others are input:
 *
 *     COMMAND     one log entry, in the syntax of lock_script.h; prints the result and the effects
 *     N* COMMAND  N entries, in which "%" stands for 1 to N; prints the last result
 *     rows        prints the rows of the table that the previous "rows" did not print
 *     # TEXT      a comment
 *
 * "rows" also prints the table's digest, which covers the fields that the rows omit, and a hash of
 * the encoded entries, which shows that the input still has the bytes that were recorded. */
#ifndef HOLDFAST_TESTS_UNIT_OLD_LOG_H
#define HOLDFAST_TESTS_UNIT_OLD_LOG_H

#include "raftstore/base/bytes.h"

/* Return the text of DIRECTORY/level-LEVEL.txt, which the caller frees. */
char *old_log_read(const char *directory, unsigned level);

/* Replay the input lines of `log` on a new table.
 * @snapshots: check the table's invariants, and export and import it, after each line.
 * Return: the transcript, which the caller frees.  It equals `log` if the replay is correct. */
char *old_log_replay(const char *log, bool snapshots);

#endif
