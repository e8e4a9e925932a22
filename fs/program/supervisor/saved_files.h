/* Reads a dead daemon's open files from its saved state, so that the supervisor can find the
 * processes that have a locked descriptor. */
#ifndef HOLDFAST_FS_PROGRAM_SUPERVISOR_SAVED_FILES_H
#define HOLDFAST_FS_PROGRAM_SUPERVISOR_SAVED_FILES_H

#include "fs/host/job/membership.h"
#include "raftstore/base/records.h"

#include <uthash.h>

/* The fields have the meaning of those in struct handle. */
struct saved_file {
    uint64_t number;
    uint64_t lease; /* Token, or 0. */
    struct id_list heirs;
    struct file_identity identity;
    UT_hash_handle hh, hh_lease;
};

/* All zeros is an empty set. */
struct saved_files {
    struct saved_file *by_number, *by_lease;
    struct open_traces traces;
};

/* Fill an empty set. */
void saved_files_load(struct saved_files *files, const struct records *records);
void saved_files_clear(struct saved_files *files);

/* Return: NULL if the descriptor is closed. */
struct saved_file *saved_files_find(const struct saved_files *files, uint64_t number);
struct saved_file *saved_files_of_lease(const struct saved_files *files, uint64_t token);

#endif
