#include "fs/report/control/control_internal.h"

#include <stdlib.h>

uint64_t control_wall_ms(void)
{
    return clock_wall_ns(clock_system()) / NS_PER_MS;
}

uint64_t control_left_ns(uint64_t deadline_boot_ns)
{
    uint64_t now = clock_boot_ns(clock_system());
    return deadline_boot_ns > now ? deadline_boot_ns - now : 0;
}

const char *const control_session_states[4] = {"none", "open", "jeopardy", "lost"};

unsigned control_session_state(const struct client_info *info)
{
    if (info->session_id == 0)
        return 0;
    return info->session_lost || control_left_ns(info->session_deadline_boot_ns) == 0 ? 3
           : info->jeopardy                                                           ? 2
                                                                                      : 1;
}

struct control *control_new(struct fs *fs)
{
    struct control *c = xcalloc(1, sizeof *c);
    c->fs = fs;
    c->begin_wall_ms = control_wall_ms();
    control_events_init(c);
    return c;
}

void control_close(struct control *c)
{
    c->closed = true;
    control_events_close(c);
}

void control_free(struct control *c)
{
    while (c->handles != NULL)
        control_handle_unref(c->handles); /* Drops the last reference, which is the kernel's. */
    saved_end(&c->fs->saved, &c->events.saved);
    event_log_clear(&c->events.log);
    control_locks_free(c);
    lock_losses_deinit(&c->losses);
    free(c);
}
