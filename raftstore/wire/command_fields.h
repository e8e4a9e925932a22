/* The fields of the message Command.  The parsers, the feature levels and the permissions of a
 * mount's socket all derive from this table.
 *
 * Each row is X(number, type, name, member, level, sender):
 *
 *     number, name  as in holdfast.proto
 *     type          U32, U64, BYTES, PATHS or LIMITS
 *     member        the member of struct lock_command, where the field is documented
 *     level         the feature level that introduced the field
 *     sender        who may set the field through a mount's socket: ANY_USER, or PRIVILEGED for root
 *                   and the mount's owner
 *
 * The mount forwards a user's command with its own certificate.  A field must therefore be PRIVILEGED
 * if it lets any operation that users may send bypass the checks in fs/calls/proxy/permissions.c. */
#ifndef HOLDFAST_WIRE_COMMAND_FIELDS_H
#define HOLDFAST_WIRE_COMMAND_FIELDS_H

#define COMMAND_FIELDS(X)                                                                          \
    X(1, U32, op, op, 0, ANY_USER)                                                                 \
    X(2, U32, flags, flags, 0, ANY_USER)                                                           \
    X(3, U64, session_id, session_id, 0, ANY_USER)                                                 \
    X(4, U64, seq, seq, 0, ANY_USER)                                                               \
    X(5, U64, ack_seq, ack_seq, 0, ANY_USER)                                                       \
    X(6, PATHS, paths, paths, 0, ANY_USER)                                                         \
    X(7, BYTES, owner, owner, 0, ANY_USER)                                                         \
    X(8, U64, token, token, 0, ANY_USER)                                                           \
    X(9, U32, mode, mode, 0, ANY_USER)                                                             \
    X(10, U32, kind, kind, 0, ANY_USER)                                                            \
    X(11, U64, start, start, 0, ANY_USER)                                                          \
    X(12, U64, end_inverted, end, 0, ANY_USER)                                                     \
    X(13, U64, ttl_ms, ttl_ms, 0, ANY_USER)                                                        \
    X(14, U64, wait_ms, wait_ms, 0, ANY_USER)                                                      \
    X(15, U64, lock_delay_ms, lock_delay_ms, 0, ANY_USER)                                          \
    X(16, U64, agent, agent, 0, ANY_USER)                                                          \
    X(17, U64, cancel_seq, cancel_seq, 0, ANY_USER)                                                \
    X(18, BYTES, note, note, 0, ANY_USER)                                                          \
    X(19, BYTES, host, host, 0, ANY_USER)                                                          \
    X(20, U32, pid, pid, 0, ANY_USER)                                                              \
    X(21, U32, uid, uid, 0, ANY_USER)                                                              \
    X(22, U32, gid, gid, 0, ANY_USER)                                                              \
    X(23, U32, perm, perm, 0, ANY_USER)                                                            \
    X(24, U64, term, term, 0, ANY_USER)                                                            \
    X(25, U64, node_id, node_id, 0, ANY_USER)                                                      \
    X(26, LIMITS, limits, limits, 0, ANY_USER)                                                     \
    X(27, U64, epoch, epoch, 0, ANY_USER)                                                          \
    X(28, U32, limit, limit, 0, ANY_USER)                                                          \
    X(29, U64, mtime_ns, mtime_ns, 0, ANY_USER)                                                    \
    X(30, U32, level, level, 1, ANY_USER)                                                          \
    X(31, U64, parent_id, parent_id, 4, PRIVILEGED)                                                \
    X(32, U64, parent2_id, parent2_id, 4, PRIVILEGED)                                              \
    X(33, U64, file_id, file_id, 4, PRIVILEGED)                                                    \
    X(34, U64, replaced_token, replaced_token, 4, PRIVILEGED)                                      \
    X(35, BYTES, subject, subject, 5, PRIVILEGED)                                                  \
    X(36, BYTES, user, names.user, 6, ANY_USER)                                                    \
    X(37, BYTES, program, names.program, 6, ANY_USER)                                              \
    X(38, BYTES, wait_id, wait_id, 8, PRIVILEGED)                                                  \
    X(39, U64, ticket, ticket, 8, ANY_USER)                                                        \
    X(40, U64, wait_ttl_ms, wait_ttl_ms, 8, ANY_USER)                                              \
    X(41, U64, cursor, cursor, 8, ANY_USER)                                                        \
    X(45, BYTES, fences, fences, 8, PRIVILEGED)                                                    \
    X(46, BYTES, absent_owners, absent_owners, 8, PRIVILEGED)                                      \
    X(47, U32, count, count, 8, ANY_USER)                                                          \
    X(49, U64, target_session, target_session, 7, ANY_USER)                                        \
    X(50, U64, session_number, session_number, 6, ANY_USER)                                        \
    X(51, U64, after_seq, after_seq, 7, ANY_USER)                                                  \
    X(52, U64, known_index, known_index, 7, ANY_USER)                                              \
    X(53, BYTES, held_by, held_by, 7, PRIVILEGED)                                                  \
    X(54, U64, held_token, held_token, 7, PRIVILEGED)                                              \
    X(55, U64, entry_id, entry_id, 7, PRIVILEGED)                                                  \
    X(56, U64, entry2_id, entry2_id, 7, PRIVILEGED)                                                \
    X(57, BYTES, credentials, credentials, 7, PRIVILEGED)                                          \
    X(58, U32, needs, needs, 7, PRIVILEGED)                                                        \
    X(59, U32, job, job, 9, ANY_USER)                                                              \
    X(60, U32, outcome, outcome, 9, ANY_USER)                                                      \
    X(61, U64, run_ms, run_ms, 9, ANY_USER)                                                        \
    X(62, U32, handover, handover, 9, PRIVILEGED)                                                  \
    X(63, BYTES, adopter, adopter, 9, PRIVILEGED)                                                  \
    X(64, BYTES, request_id, request_id, 9, PRIVILEGED)

#endif
