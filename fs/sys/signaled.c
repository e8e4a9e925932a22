#include "fs/sys/signaled.h"

#include "raftstore/base/clock.h"

#include <errno.h>
#include <stdatomic.h>
#include <sys/mman.h>

#define MEMBERS_MAX 32768u /* The default of pid_max. */

struct signaled_expiry {
    struct process_id id;
    uint64_t deadline_boot_ns;
};

struct signaled_member {
    uint64_t token;
    uint32_t job;
    struct process_id id;
};

static struct ring {
    atomic_size_t n_added;
    struct process_id ids[SIGNALED_MAX];
    atomic_size_t n_expiries;
    struct signaled_expiry expiries[SIGNALED_MAX];
    atomic_size_t n_members;
    struct signaled_member members[MEMBERS_MAX];
    atomic_bool is_complete;
} unshared, *ring = &unshared;

void signaled_share(void)
{
    void *p = mmap(NULL, sizeof *ring, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (p != MAP_FAILED)
        ring = p;
}

static void append(struct process_id id)
{
    ring->ids[atomic_fetch_add(&ring->n_added, 1) % SIGNALED_MAX] = id;
}

void signaled_add(struct process_id id)
{
    if (!signaled_has(id))
        append(id);
}

bool signaled_has(struct process_id id)
{
    size_t n = ring->n_added;
    for (size_t i = 0; i < n && i < SIGNALED_MAX; i++) {
        if (ring->ids[i].pid == id.pid && process_start_matches(ring->ids[i], id.start))
            return true;
    }
    return false;
}

void signaled_copy(struct signaled_list *out)
{
    size_t end = ring->n_added;
    out->n = end < SIGNALED_MAX ? end : SIGNALED_MAX;
    for (size_t i = 0; i < out->n; i++) {
        struct process_id id = ring->ids[(end - out->n + i) % SIGNALED_MAX];
        out->pids[i] = id.pid;
        out->starts[i] = id.start;
    }
}

void signaled_restore(const uint32_t *pids, const uint64_t *starts, size_t n)
{
    if (ring->n_added > 0)
        return;
    for (size_t i = 0; i < n; i++)
        append((struct process_id){pids[i], starts[i]});
}

static bool has_expiry(struct process_id id, uint64_t deadline_boot_ns)
{
    size_t n = ring->n_expiries;
    for (size_t i = 0; i < n && i < SIGNALED_MAX; i++) {
        const struct signaled_expiry *e = &ring->expiries[i];
        if (e->deadline_boot_ns == deadline_boot_ns && e->id.pid == id.pid &&
            process_start_matches(e->id, id.start))
            return true;
    }
    return false;
}

int signaled_send_once(struct process_id id, uint32_t uid, int number, uint64_t deadline_boot_ns)
{
    /* The values 0 and 1 stand for any deadline that is no longer known. */
    bool has_expired = deadline_boot_ns > 1 && deadline_boot_ns <= clock_boot_ns(clock_system());
    if (has_expired && has_expiry(id, deadline_boot_ns))
        return -EALREADY;
    int r = process_signal(id, uid, number);
    if (has_expired && r == 0)
        ring->expiries[atomic_fetch_add(&ring->n_expiries, 1) % SIGNALED_MAX] =
            (struct signaled_expiry){id, deadline_boot_ns};
    return r;
}

void signaled_add_member(uint64_t token, uint32_t job, struct process_id member)
{
    ring->members[atomic_fetch_add(&ring->n_members, 1) % MEMBERS_MAX] =
        (struct signaled_member){token, job, member};
}

struct process_id signaled_next_member(uint64_t token, uint32_t job, size_t *position)
{
    size_t n = token != 0 ? ring->n_members : 0;
    for (size_t i = *position; i < n && i < MEMBERS_MAX; i++) {
        if (ring->members[i].token == token && ring->members[i].job == job) {
            *position = i + 1;
            return ring->members[i].id;
        }
    }
    return (struct process_id){0, 0};
}

void signaled_set_complete(void)
{
    ring->is_complete = true;
}

bool signaled_is_complete(void)
{
    return ring->is_complete;
}
