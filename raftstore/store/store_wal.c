#include "raftstore/store/store_wal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "raftstore/base/buf.h"
#include "raftstore/store/store_sql.h"

/* The format: https://www.sqlite.org/fileformat2.html#the_write_ahead_log */
#define WAL_MAGIC   UINT32_C(0x377f0682) /* With the low bit set, checksums use big-endian words. */
#define WAL_VERSION UINT32_C(3007000)

#define SECTOR_BYTES 512u
#define PAGES_MAX    (UINT32_C(1) << 20) /* Far above the size of any log file. */

struct wal {
    const uint8_t *data;
    size_t size;
    bool big_endian;
    uint32_t page_bytes;
    uint64_t n_frames; /* Number of complete frames in the file. */
};

struct wal_sum {
    uint32_t a, b;
};

static uint32_t be32(const uint8_t *p)
{
    return (uint32_t)p[0] << 24 | (uint32_t)p[1] << 16 | (uint32_t)p[2] << 8 | p[3];
}

static uint32_t word(const struct wal *w, const uint8_t *p)
{
    uint32_t big = be32(p);
    return w->big_endian ? big : __builtin_bswap32(big);
}

static struct wal_sum sum_add(const struct wal *w, struct wal_sum s, const uint8_t *p, size_t size)
{
    for (const uint8_t *end = p + size; p < end; p += 8) {
        s.a += word(w, p) + s.b;
        s.b += word(w, p + 4) + s.a;
    }
    return s;
}

static const uint8_t *frame_at(const struct wal *w, uint64_t i)
{
    return w->data + WAL_HEADER_BYTES + i * (WAL_FRAME_HEADER_BYTES + w->page_bytes);
}

static bool salts_equal(const struct wal *w, const uint8_t *frame)
{
    return memcmp(frame + 8, w->data + 16, 8) == 0;
}

static bool is_commit(const uint8_t *frame)
{
    return be32(frame + 4) != 0;
}

/* Validate a frame as SQLite's walDecodeFrame() does: salts, page number and cumulative checksum.
 */
static bool
frame_valid(const struct wal *w, const uint8_t *frame, struct wal_sum before, struct wal_sum *after)
{
    if (!salts_equal(w, frame) || be32(frame) == 0)
        return false;
    *after = sum_add(w, before, frame, 8);
    *after = sum_add(w, *after, frame + WAL_FRAME_HEADER_BYTES, w->page_bytes);
    return after->a == be32(frame + 16) && after->b == be32(frame + 20);
}

/* Return true if the transaction of frame i, whose header is `frame`, reaches a commit frame. If a
 * crash prevented that, the transaction was never durable. */
static bool transaction_complete(const struct wal *w, uint64_t i, const uint8_t *frame)
{
    while (!is_commit(frame)) {
        if (++i >= w->n_frames || !salts_equal(w, frame_at(w, i)))
            return false;
        frame = frame_at(w, i);
    }
    return true;
}

/* Return true if a sector ends between a frame's commit mark and its salts.  New salts then do not
 * prove that the page number and the mark are new. */
static bool is_split(const struct wal *w, uint64_t i)
{
    return (size_t)(frame_at(w, i) + 8 - w->data) % SECTOR_BYTES == 0;
}

/* Return true if flipping one bit of its header makes frame i valid, and its transaction is complete.
 * The checksum and the top bit of a summed word are exempt: a stale page can have the same effect. */
static bool one_bit_repairs(const struct wal *w, uint64_t i, struct wal_sum before)
{
    uint8_t *copy = xmemdup(frame_at(w, i), WAL_FRAME_HEADER_BYTES + w->page_bytes);
    bool found = false;
    for (unsigned bit = is_split(w, i) ? 64 : 0; bit < 128 && !found; bit++) {
        struct wal_sum after;
        if (bit < 64 && bit % 32 == (w->big_endian ? 7u : 31u))
            continue;
        copy[bit / 8] ^= (uint8_t)(1u << bit % 8);
        found = frame_valid(w, copy, before, &after) && transaction_complete(w, i, copy);
        copy[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    free(copy);
    return found;
}

/* Compute the commit mark with which frame i was written, by running its checksum backward.
 * Return: false if its page or the previous frame's checksum is damaged too. */
static bool recover_mark(const struct wal *w, uint64_t i, uint32_t *ret_mark)
{
    const uint8_t *frame = frame_at(w, i), *page = frame + WAL_FRAME_HEADER_BYTES;
    const uint8_t *before = frame_at(w, i - 1) + 16;
    struct wal_sum s = {be32(frame + 16), be32(frame + 20)};
    for (const uint8_t *p = page + w->page_bytes; p > page; p -= 8) {
        s.b -= word(w, p - 4) + s.a;
        s.a -= word(w, p - 8) + s.b;
    }
    uint32_t number = s.a - be32(before) - be32(before + 4), mark = s.b - be32(before + 4) - s.a;
    number = w->big_endian ? number : __builtin_bswap32(number);
    *ret_mark = w->big_endian ? mark : __builtin_bswap32(mark);
    return number != 0 && number < PAGES_MAX && *ret_mark < PAGES_MAX &&
           (*ret_mark == 0 || number <= *ret_mark) &&
           (number == be32(frame) || *ret_mark == 0 || *ret_mark == be32(frame + 4));
}

/* Return true if frame i ends a transaction.  `next` is the following frame with the current salts. */
static bool ends_transaction(const struct wal *w, uint64_t i, const uint8_t *next)
{
    const uint8_t *frame = frame_at(w, i);
    uint32_t mark;
    if (!is_split(w, i))
        return is_commit(frame);
    /* SQLite writes the pages of a transaction in ascending order. */
    const uint8_t *previous = frame_at(w, i - 1);
    if (salts_equal(w, previous) && !is_commit(previous) && be32(next) <= be32(previous))
        return true;
    if (recover_mark(w, i, &mark))
        return mark != 0;
    return is_commit(frame) && be32(next) <= be32(frame) &&
           (!is_commit(next) || be32(frame + 4) <= be32(next + 4));
}

/* Return true if another transaction follows the one that contains the bad frame. */
static bool later_transaction(const struct wal *w, uint64_t bad)
{
    uint64_t last = UINT64_MAX;
    for (uint64_t i = bad; i < w->n_frames; i++) {
        if (!salts_equal(w, frame_at(w, i)))
            continue;
        if (last != UINT64_MAX && ends_transaction(w, last, frame_at(w, i)))
            return true;
        last = i;
    }
    return false;
}

static int
audit_frames(const struct wal *w, const char *path, struct wal_audit *ret_audit, char **ret_message)
{
    struct wal_sum sum = {be32(w->data + 24), be32(w->data + 28)};
    uint64_t i = 0, committed = 0;
    for (; i < w->n_frames; i++) {
        struct wal_sum after;
        if (!frame_valid(w, frame_at(w, i), sum, &after))
            break;
        sum = after;
        if (is_commit(frame_at(w, i)))
            committed = i + 1;
    }
    if (i < w->n_frames && (one_bit_repairs(w, i, sum) || later_transaction(w, i)))
        return fail_corrupt(
            ret_message, path, "frame %llu at offset %llu does not match its checksum",
            (unsigned long long)(i + 1), (unsigned long long)(frame_at(w, i) - w->data));
    *ret_audit = (struct wal_audit){.frames_committed = committed, .size_bytes = w->size};
    return 0;
}

static int
audit_bytes(struct wal *w, const char *path, struct wal_audit *ret_audit, char **ret_message)
{
    const char *wrong = NULL;
    if (w->size < WAL_HEADER_BYTES) {
        wrong = "the file is too short";
    } else {
        w->big_endian = (be32(w->data) & 1) != 0;
        w->page_bytes = be32(w->data + 8);
        struct wal_sum sum = sum_add(w, (struct wal_sum){0, 0}, w->data, 24);
        if ((be32(w->data) & ~UINT32_C(1)) != WAL_MAGIC || be32(w->data + 4) != WAL_VERSION ||
            w->page_bytes < 512 || w->page_bytes > 65536 || sum.a != be32(w->data + 24) ||
            sum.b != be32(w->data + 28))
            wrong = "the WAL header (offset 0) is invalid";
    }
    if (wrong != NULL)
        return fail_corrupt(ret_message, path, "%s", wrong);
    w->n_frames = (w->size - WAL_HEADER_BYTES) / (WAL_FRAME_HEADER_BYTES + w->page_bytes);
    return audit_frames(w, path, ret_audit, ret_message);
}

/* Read the whole file. With mmap(), a bad sector would raise a signal instead of an error. */
static int read_all(int fd, uint8_t **ret_data, size_t *ret_size)
{
    struct stat st;
    if (fstat(fd, &st) != 0)
        return -errno;
    size_t size = (size_t)st.st_size, got = 0;
    uint8_t *data = xmalloc(size > 0 ? size : 1);
    while (got < size) {
        ssize_t n = pread(fd, data + got, size - got, (off_t)got);
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0) {
            int error = n < 0 ? -errno : -EIO;
            free(data);
            return error;
        }
        got += (size_t)n;
    }
    *ret_data = data;
    *ret_size = size;
    return 0;
}

int wal_audit(const char *path, struct wal_audit *ret_audit, char **ret_message)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return fail_corrupt(ret_message, path, "the file is missing");
    if (fd < 0)
        return fail_with(-errno, path, "cannot open", ret_message);
    uint8_t *data = NULL;
    size_t size = 0;
    int error = read_all(fd, &data, &size);
    (void)close(fd); /* Read-only, so errors do not matter. */
    if (error != 0)
        return fail_with(error, path, "cannot read", ret_message);
    struct wal w = {.data = data, .size = size};
    error = audit_bytes(&w, path, ret_audit, ret_message);
    free(data);
    return error;
}
