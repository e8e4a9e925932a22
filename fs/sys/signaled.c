#include "fs/sys/signaled.h"

#include <stdatomic.h>
#include <sys/mman.h>

static struct ring {
    atomic_size_t n_added;
    struct process_id ids[SIGNALED_MAX];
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
