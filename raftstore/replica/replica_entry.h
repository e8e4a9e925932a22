/* Encodes and decodes Raft log entries (LogEntry in wire/holdfast.proto) without protobuf-c. */
#ifndef HOLDFAST_REPLICA_REPLICA_ENTRY_H
#define HOLDFAST_REPLICA_REPLICA_ENTRY_H

#include "raftstore/base/bytes.h"

#include <stdint.h>

/* One command in a LogEntry. */
struct entry_command {
    struct bytes command;
    uint64_t stamp_ns;
};
struct entry_reader {
    const uint8_t *p, *end;
    uint64_t stamp_ns; /* Base timestamp of the entry. */
};
/* Start reading an entry. Return: false if it is malformed. */
bool entry_open(struct entry_reader *reader, struct bytes data);
/* Read the next command. Return: 1 on success, 0 at the end, -1 if the entry is malformed. */
int entry_next(struct entry_reader *reader, struct entry_command *ret);
/* Return the timestamp of an entry's last command, or 0 if the entry is malformed. */
uint64_t entry_last_stamp(struct bytes data);
size_t entry_command_size(size_t command_size, uint64_t delta_ns);
/* Write a log entry's header (ENTRY_HEAD_BYTES bytes) and return the position after it. */
uint8_t *entry_put_head(uint8_t *p, uint64_t stamp_ns);
uint8_t *entry_put_command(uint8_t *p, struct bytes command, uint64_t delta_ns);
#define ENTRY_HEAD_BYTES 9u

#endif
