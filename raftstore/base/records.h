/* A transactional record store in shared memory that survives a crash of the writing process.
 *
 * Another process keeps a descriptor of the memory (memfd_create(2)). Wherever the writer is
 * killed, a successor finds exactly the changes up to the last records_commit(). Records do not
 * survive a reboot.
 *
 * Only one thread may write. If memory runs out, records_ok() becomes permanently false: the writer
 * continues, but the store can no longer be opened. */
#ifndef HOLDFAST_BASE_RECORDS_H
#define HOLDFAST_BASE_RECORDS_H

#include "raftstore/base/bytes.h"

#include <stdint.h>

#define RECORDS_BYTES_MAX     (UINT64_C(8) << 30) /* Total size, reserved as address space. */
#define RECORDS_LANDING_BYTES ((UINT32_C(1) << 20) + (64u << 10))
#define RECORD_BYTES_MAX      ((UINT32_C(2) << 20) - 4096u)

struct records;

/* Create an empty store. Return: 0 or a negative errno. */
[[nodiscard]] int records_new(struct records **ret_records);

/* Open the store of a process that has exited.
 * @fd: the store's descriptor; owned by the store on success.
 * Return: 0; -EBADMSG if it is corrupt, has another format, or ran out of memory; another negative
 * errno. */
[[nodiscard]] int records_open(int fd, struct records **ret_records);

/* Copy the last commit of a store whose writer may still be running.
 * Return: as records_open(), or -EAGAIN if the writer has committed during the copy. */
[[nodiscard]] int records_snapshot(int fd, struct records **ret_records);

/* Unmap and close the store. Accepts NULL. */
void records_close(struct records *r);

/* Return the descriptor of the store's shared memory. It is close-on-exec. */
int records_fd(const struct records *r);
bool records_ok(const struct records *r);

/* Create or replace a record.
 * @place: the record's offset, 0 for a new record; updated.
 * @kind: a nonzero type chosen by the caller.
 * @content: exceeding RECORD_BYTES_MAX counts as running out of memory. */
void records_put(struct records *r, uint64_t *place, uint32_t kind, struct bytes content);

/* Remove the record at *place, if that is not 0, and set *place to 0. */
void records_remove(struct records *r, uint64_t *place);

/* Atomically commit all changes since the last commit. */
void records_commit(struct records *r);

/* Return true if there are no uncommitted changes. */
bool records_committed(const struct records *r);

struct record {
    uint64_t place; /* The record's offset in the store, as records_put() takes it. */
    uint32_t kind;
    struct bytes content; /* 8-byte aligned; valid until the record changes. */
};

/* Get the record after offset `at` (0 to start), in unspecified order, including uncommitted
 * changes. Return: false at the end. */
bool records_next(const struct records *r, uint64_t at, struct record *ret_record);

/* Return the record at a nonzero offset. It is valid until the record changes. */
struct record records_at(const struct records *r, uint64_t place);

/* Return a scratch area of RECORDS_LANDING_BYTES, 4 KiB-aligned and initially zero. Its contents
 * survive a crash of the writer but are not transactional. */
void *records_landing(const struct records *r);

/* Return the bytes allocated for records, including freed slots. */
uint64_t records_bytes(const struct records *r);

#endif
