/* Times searches in a small history and in a full one of the default size. */
#include "tests/unit/raftstore/history/history_harness.h"

#include <stdio.h>

static void time_searches(struct history_rig *rig)
{
    static const char *const paths[] = {"nightly", "hot", "orders/7", "unused", "orders", ""};
    (void)history_rig_search(rig, "none", false);
    (void)printf("%llu MiB\n", (unsigned long long)history_rig_bytes(rig) >> 20);
    for (size_t i = 0; i < 2 * sizeof paths / sizeof paths[0]; i++) {
        uint64_t start_ns = clock_mono_ns(clock_system());
        (void)history_rig_search(rig, paths[i / 2], i % 2 == 1);
        (void)printf("  /%-9s %-8s %8.1f ms\n", paths[i / 2], i % 2 == 1 ? "summary" : "records",
                     (double)(clock_mono_ns(clock_system()) - start_ns) / 1e6);
    }
}

int main(void)
{
    struct history_rig rig;
    history_rig_open(&rig, HISTORY_MIB);
    for (unsigned i = 0; i < 1200000; i++) {
        char path[32];
        struct lock_record r = {.ending = LOCK_ENDING_RELEASED, .job = i % 86400 == 0};
        (void)snprintf(path, sizeof path, "orders/%u", i);
        history_rig_hold(&rig, r.job ? "nightly" : i % 2 == 0 ? "hot" : path, NS_PER_S, r);
        if (i == 10000)
            time_searches(&rig);
    }
    time_searches(&rig);
    history_rig_close(&rig);
    return 0;
}
