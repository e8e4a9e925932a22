/* Layout of the record store's shared memory: a header, the scratch area of records_landing(), and
 * chunks of equal-sized slots ("places").
 *
 * Each slot stores the batches in which its record was created and removed. The header stores the
 * last committed batch, so one atomic write commits a whole batch. Free lists are private to the
 * writer; the next process to open the store rebuilds them by scanning all slots. */
#include "raftstore/base/records.h"

#include "raftstore/base/buf.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define HEAD_BYTES      4096u
#define FIRST_CHUNK     ((uint64_t)HEAD_BYTES + RECORDS_LANDING_BYTES)
#define PLACE_BYTES_MIN 64u
#define CLASSES         16u /* Number of slot sizes: the powers of two from 64 bytes to 2 MiB. */
/* The simulator copies the store at each crash, so it uses smaller chunks. */
#ifndef RECORDS_CHUNK_BYTES
#define RECORDS_CHUNK_BYTES (UINT64_C(256) << 10)
#endif
#define CHUNK_HEAD 64u
#define HOLE_BYTES                                                                                 \
    (UINT64_C(128) << 10) /* Free slots of at least this size are returned to the kernel. */
/* The smallest page size. With larger pages, the kernel zeroes the partial pages of a hole. */
#define PAGE_BYTES UINT64_C(4096)

/* The last byte is the format version. */
static const char magic[8] = {'h', 'f', 'r', 'e', 'c', 's', '\n', 1};

struct records_head {
    char magic[8];
    uint64_t size; /* Total bytes, including this header. */
    _Atomic uint64_t committed;
    _Atomic uint64_t failed;
};

struct records_chunk {
    uint64_t size;  /* Bytes in the chunk, including this header. */
    uint64_t class; /* Each slot has PLACE_BYTES_MIN << class bytes. */
};

struct records_place {
    _Atomic uint64_t began; /* Batch that created the record; 0 = free. */
    _Atomic uint64_t ended; /* Batch that removed the record; 0 = live. */
    uint64_t sum;
    uint32_t size;
    uint32_t kind;
    uint8_t content[];
};

struct offsets {
    uint64_t *list; /* Owned. */
    size_t n;
    size_t n_alloc;
};

struct records {
    int fd;
    uint8_t *memory;
    struct records_head *head;
    uint64_t batch; /* Number of the current batch: the changes since the last commit. */
    bool changed;   /* There are uncommitted changes. */
    struct offsets free[CLASSES];
    struct offsets ending; /* Slots to free when the batch commits. */
    struct offsets chunks; /* Offsets of all chunks of slots, in ascending order. */
};

static void push(struct offsets *o, uint64_t offset)
{
    ARRAY_RESERVE(o->list, o->n, o->n_alloc);
    o->list[o->n++] = offset;
}

static struct records_place *place_at(const struct records *r, uint64_t offset)
{
    return (struct records_place *)(r->memory + offset);
}

static uint64_t class_bytes(uint64_t class)
{
    return (uint64_t)PLACE_BYTES_MIN << class;
}

static unsigned class_of(size_t size)
{
    unsigned class = 0;
    while (class_bytes(class) < sizeof(struct records_place) + size)
        class++;
    return class;
}

static inline uint64_t mix(uint64_t sum, uint64_t word)
{
    sum = (sum ^ word) * UINT64_C(0x9e3779b97f4a7c15);
    return sum ^ sum >> 32;
}

/* Compute a checksum, which detects stray writes by a process that later crashed. */
static uint64_t sum_of(uint32_t kind, struct bytes content)
{
    const uint8_t *p = content.data;
    uint64_t sum = (uint64_t)kind << 32 | content.size, word;
    size_t left = content.size;
    for (; left >= sizeof word; left -= sizeof word, p += sizeof word) {
        memcpy(&word, p, sizeof word);
        sum = mix(sum, word);
    }
    word = 0;
    if (left > 0)
        memcpy(&word, p, left);
    return left > 0 ? mix(sum, word) : sum;
}

/* ---- Memory ---- */

static int map(struct records *r)
{
    /* The mapping beyond the end of the file only reserves address space. */
    void *memory =
        mmap(NULL, RECORDS_BYTES_MAX, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, r->fd, 0);
    if (memory == MAP_FAILED)
        return -errno;
    /* Keep gigabytes of unused mapping out of core dumps. */
    (void)madvise(memory, RECORDS_BYTES_MAX, MADV_DONTDUMP);
    r->memory = memory;
    r->head = memory;
    return 0;
}

/* Allocate memory for a file range, so that writing to it cannot raise SIGBUS. Return: false if out
 * of memory. */
static bool allocate(int fd, uint64_t at, uint64_t size)
{
    int r;
    do /* On older kernels, any signal interrupts fallocate(). */
        r = fallocate(fd, 0, (off_t)at, (off_t)size);
    while (r < 0 && errno == EINTR);
    return r == 0;
}

static void fail(struct records *r)
{
    atomic_store_explicit(&r->head->failed, 1, memory_order_release);
}

/* Add a chunk of free slots of a size class. Return: false if out of memory. */
static bool add_chunk(struct records *r, unsigned class)
{
    uint64_t size = CHUNK_HEAD + class_bytes(class), at = r->head->size;
    size = size <= RECORDS_CHUNK_BYTES ? RECORDS_CHUNK_BYTES
                                       : (size + PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES;
    if (at + size > RECORDS_BYTES_MAX || !allocate(r->fd, at, size))
        return false;
    struct records_chunk *c = (struct records_chunk *)(r->memory + at);
    c->size = size;
    c->class = class;
    atomic_signal_fence(memory_order_release);
    r->head->size = at + size;
    push(&r->chunks, at);
    for (uint64_t i = (size - CHUNK_HEAD) / class_bytes(class); i-- > 0;)
        push(&r->free[class], at + CHUNK_HEAD + i * class_bytes(class));
    return true;
}

static void set_free(struct records *r, uint64_t offset, unsigned class)
{
    atomic_store_explicit(&place_at(r, offset)->began, 0, memory_order_release);
    /* Release the slot's pages, except for the page that holds the slot header. */
    if (class_bytes(class) >= HOLE_BYTES) {
        uint64_t first =
            (offset + sizeof(struct records_place) + PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES;
        uint64_t end = (offset + class_bytes(class)) / PAGE_BYTES * PAGE_BYTES;
        /* On failure the memory simply stays allocated. */
        (void)fallocate(r->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)first,
                        (off_t)(end - first));
    }
    push(&r->free[class], offset);
}

/* ---- Lifecycle ---- */

int records_new(struct records **ret_records)
{
    struct records *r = xcalloc(1, sizeof *r);
    r->fd = memfd_create("holdfast", MFD_CLOEXEC);
    int error = r->fd < 0 || ftruncate(r->fd, FIRST_CHUNK) < 0 || !allocate(r->fd, 0, HEAD_BYTES)
                    ? -errno
                    : map(r);
    if (error < 0) {
        records_close(r);
        return error;
    }
    r->head->size = FIRST_CHUNK;
    memcpy(r->head->magic, magic, sizeof magic);
    r->batch = 1;
    *ret_records = r;
    return 0;
}

/* Roll back uncommitted changes to a slot. Return: false if the slot is corrupt. */
static bool settle(struct records *r, uint64_t offset, unsigned class)
{
    struct records_place *p = place_at(r, offset);
    uint64_t committed = r->batch - 1;
    if (p->began == 0 || p->began > committed || (p->ended != 0 && p->ended <= committed)) {
        set_free(r, offset, class);
        return true;
    }
    p->ended = 0;
    return p->kind != 0 && p->size <= class_bytes(class) - sizeof *p &&
           p->sum == sum_of(p->kind, bytes_of(p->content, p->size));
}

static bool settle_all(struct records *r)
{
    const struct records_chunk *c;
    for (uint64_t at = FIRST_CHUNK; at < r->head->size; at += c->size) {
        c = (const struct records_chunk *)(r->memory + at);
        if (c->class >= CLASSES || c->size < CHUNK_HEAD + class_bytes(c->class) ||
            c->size > r->head->size - at)
            return false;
        push(&r->chunks, at);
        for (uint64_t i = 0; i < (c->size - CHUNK_HEAD) / class_bytes(c->class); i++)
            if (!settle(r, at + CHUNK_HEAD + i * class_bytes(c->class), (unsigned)c->class))
                return false;
    }
    return true;
}

int records_open(int fd, struct records **ret_records)
{
    struct stat st;
    if (fstat(fd, &st) < 0)
        return -errno;
    if ((uint64_t)st.st_size < FIRST_CHUNK || (uint64_t)st.st_size > RECORDS_BYTES_MAX)
        return -EBADMSG;
    struct records *r = xcalloc(1, sizeof *r);
    r->fd = fd;
    int error = fcntl(fd, F_SETFD, FD_CLOEXEC) < 0 ? -errno : map(r);
    if (error == 0) {
        r->batch = r->head->committed + 1;
        if (memcmp(r->head->magic, magic, sizeof magic) != 0 || r->head->failed != 0 ||
            r->head->size < FIRST_CHUNK || r->head->size > (uint64_t)st.st_size || !settle_all(r))
            error = -EBADMSG;
    }
    if (error < 0) {
        r->fd = -1; /* The caller keeps the descriptor. */
        records_close(r);
        return error;
    }
    *ret_records = r;
    return 0;
}

/* A writer changes no committed slot before its next commit, except to mark a removal. */
int records_snapshot(int fd, struct records **ret_records)
{
    struct records from = {.fd = fd}, *r = NULL;
    int error = map(&from);
    if (from.head == NULL)
        return error;
    uint64_t committed = from.head->committed, size = from.head->size;
    error = from.head->failed != 0 || size < FIRST_CHUNK ? -EBADMSG : records_new(&r);
    if (r != NULL) {
        ssize_t n = pwrite(r->fd, from.memory + FIRST_CHUNK, size - FIRST_CHUNK, FIRST_CHUNK);
        r->head->size = size;
        r->batch = committed + 1;
        atomic_thread_fence(memory_order_acquire);
        error = (uint64_t)n != size - FIRST_CHUNK   ? -ENOMEM
                : from.head->committed != committed ? -EAGAIN
                : settle_all(r)                     ? 0
                                                    : -EBADMSG;
    }
    (void)munmap(from.memory, RECORDS_BYTES_MAX);
    if (error < 0)
        records_close(r);
    else
        *ret_records = r;
    return error;
}

void records_close(struct records *r)
{
    if (r == NULL)
        return;
    if (r->memory != NULL)
        (void)munmap(r->memory, RECORDS_BYTES_MAX);
    if (r->fd >= 0)
        (void)close(r->fd);
    for (unsigned i = 0; i < CLASSES; i++)
        free(r->free[i].list);
    free(r->ending.list);
    free(r->chunks.list);
    free(r);
}

int records_fd(const struct records *r)
{
    return r->fd;
}

bool records_ok(const struct records *r)
{
    return r->head->failed == 0;
}

uint64_t records_bytes(const struct records *r)
{
    return r->head->size - FIRST_CHUNK;
}

void *records_landing(const struct records *r)
{
    return r->memory + HEAD_BYTES;
}

/* ---- Changes ---- */

/* Allocate a slot. Return: its offset, or 0 on failure. */
static uint64_t take(struct records *r, size_t size)
{
    if (size > RECORD_BYTES_MAX)
        return 0;
    unsigned class = class_of(size);
    if (r->free[class].n == 0 && !add_chunk(r, class))
        return 0;
    uint64_t offset = r->free[class].list[r->free[class].n - 1];
    if (class_bytes(class) >= HOLE_BYTES && /* The slot's pages may have been released. */
        !allocate(r->fd, offset, sizeof(struct records_place) + size))
        return 0;
    r->free[class].n--;
    return offset;
}

static void write_place(struct records *r, uint64_t offset, uint32_t kind, struct bytes content)
{
    struct records_place *p = place_at(r, offset);
    p->ended = 0;
    p->size = (uint32_t)content.size;
    p->kind = kind;
    if (content.size > 0)
        memcpy(p->content, content.data, content.size);
    p->sum = sum_of(kind, content);
    atomic_store_explicit(&p->began, r->batch, memory_order_release);
}

void records_put(struct records *r, uint64_t *place, uint32_t kind, struct bytes content)
{
    assert(kind != 0);
    if (!records_ok(r))
        return;
    r->changed = true;
    const struct records_place *old = *place != 0 ? place_at(r, *place) : NULL;
    if (old != NULL && old->began == r->batch && content.size <= RECORD_BYTES_MAX &&
        class_of(content.size) == class_of(old->size)) {
        write_place(r, *place, kind, content); /* The old content was never committed. */
        return;
    }
    uint64_t offset = take(r, content.size);
    if (offset == 0) {
        fail(r);
        return;
    }
    write_place(r, offset, kind, content);
    records_remove(r, place);
    *place = offset;
}

void records_remove(struct records *r, uint64_t *place)
{
    if (*place == 0)
        return;
    r->changed = true;
    atomic_store_explicit(&place_at(r, *place)->ended, r->batch, memory_order_release);
    push(&r->ending, *place);
    *place = 0;
}

void records_commit(struct records *r)
{
    atomic_store_explicit(&r->head->committed, r->batch, memory_order_release);
    /* The compiler must not move writes to freed slots before the commit. */
    atomic_signal_fence(memory_order_seq_cst);
    r->batch++;
    r->changed = false;
    while (r->ending.n > 0) {
        uint64_t offset = r->ending.list[--r->ending.n];
        set_free(r, offset, class_of(place_at(r, offset)->size));
    }
}

bool records_committed(const struct records *r)
{
    return !r->changed;
}

/* ---- Reading ---- */

/* Return the offset of the chunk that contains `offset`, or of the first chunk. */
static uint64_t chunk_of(const struct records *r, uint64_t offset)
{
    size_t low = 0, high = r->chunks.n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (r->chunks.list[middle] <= offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low > 0 ? r->chunks.list[low - 1] : FIRST_CHUNK;
}

struct record records_at(const struct records *r, uint64_t place)
{
    const struct records_place *p = place_at(r, place);
    return (struct record){place, p->kind, bytes_of(p->content, p->size)};
}

bool records_next(const struct records *r, uint64_t at, struct record *ret_record)
{
    const struct records_chunk *c;
    for (uint64_t chunk = chunk_of(r, at); chunk < r->head->size; chunk += c->size) {
        c = (const struct records_chunk *)(r->memory + chunk);
        uint64_t step = class_bytes(c->class), first = chunk + CHUNK_HEAD;
        for (uint64_t p = at >= first ? at + step : first; p + step <= chunk + c->size; p += step) {
            const struct records_place *place = place_at(r, p);
            if (place->began == 0 || place->ended != 0)
                continue;
            *ret_record = records_at(r, p);
            return true;
        }
        at = 0;
    }
    return false;
}
