/* Distinguishes libraft's release 0.22.1 from its development branch, which has the same version and
 * soname.  That branch returns submitted entries in a copy that the caller must free, so a node would
 * leak memory with each entry.  meson.build runs the probe, and a node repeats it at start. */
#ifndef HOLDFAST_REPLICA_LIBRAFT_PROBE_H
#define HOLDFAST_REPLICA_LIBRAFT_PROBE_H

#include <raft.h>

enum libraft_entries { LIBRAFT_BORROWS, LIBRAFT_COPIES, LIBRAFT_FAILS };

/* Submit an entry to a one-node cluster in memory, and return what libraft does with it. */
static inline enum libraft_entries libraft_probe(void)
{
    struct raft core = {0};
    char data[8] = {0};
    struct raft_snapshot_metadata snapshot = {.index = 1, .term = 1, .configuration_index = 1};
    struct raft_entry entry = {
        .term = 1, .type = RAFT_COMMAND, .buf = {data, sizeof data}, .batch = data};
    struct raft_event start = {.type = RAFT_START,
                               .start = {.term = 1, .metadata = &snapshot, .start_index = 2}};
    struct raft_event submit = {.type = RAFT_SUBMIT, .submit = {.entries = &entry, .n = 1}};
    struct raft_update update;
    enum libraft_entries result = LIBRAFT_FAILS;
    if (raft_init(&core, NULL, NULL, 1, "1") != 0)
        return result;
    if (raft_configuration_add(&snapshot.configuration, 1, "1", RAFT_VOTER) == 0 &&
        raft_step(&core, &start, &update) == 0 && raft_step(&core, &submit, &update) == 0)
        result = update.entries.batch == &entry ? LIBRAFT_BORROWS : LIBRAFT_COPIES;
    raft_close(&core, NULL);
    return result;
}

#endif
