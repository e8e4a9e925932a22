#include "tools/cli/core/wait.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

/* Delay of a cancel after the deadline.  A request that was never queued must time out first, or
 * an outage would be reported as a busy lock. */
#define CANCEL_DELAY_MS 500

static uint64_t begin_boot_ns, total_ms;

void cli_wait_begin(uint64_t wait_ms)
{
    begin_boot_ns = clock_boot_ns(clock_system());
    total_ms = wait_ms;
}

uint64_t cli_wait_left_ms(void)
{
    uint64_t elapsed_ms = (clock_boot_ns(clock_system()) - begin_boot_ns) / NS_PER_MS;
    return elapsed_ms < total_ms ? total_ms - elapsed_ms : 0;
}

bool cli_wait_is_over(void)
{
    return total_ms > 0 && cli_wait_left_ms() == 0;
}

uint64_t cli_wait_request_ms(void)
{
    uint64_t left_ms = cli_wait_left_ms();
    return total_ms > 0 && left_ms == 0 ? 1 : left_ms;
}

void cli_restart_timeout(struct cli *cli)
{
    uint64_t left_ms = cli_wait_left_ms();
    uint64_t ms = left_ms > cli->timeout_ms ? left_ms : cli->timeout_ms;
    cli->end_mono_ns = clock_mono_ns(clock_system()) + ms * NS_PER_MS;
}

/* Wait until the directories of `path` respond.  The kernel runs one lookup of an uncached name at a
 * time, in no fair order, so repeating the call itself would starve other programs.  A lookup of a
 * private name delays no other call.  Return: false if the wait is over first. */
static bool wait_for_directories(const char *path)
{
    char here[PATH_MAX] = "";
    if (path[0] != '/')
        (void)!readlink("/proc/self/cwd", here, sizeof here - 1);
    char *full = xasprintf("%s/%s", here, path + (path[0] == '/'));
    bool is_over = false;
    for (const char *end = strchr(full + 1, '/'); end != NULL && !is_over;) {
        char *name = xasprintf("%.*s/.wait-%d", (int)(end - full), full, (int)getpid());
        if (access(name, F_OK) == 0 || errno != ETIMEDOUT) {
            end = strchr(end + 1, '/');
        } else {
            is_over = cli_wait_left_ms() == 0;
            uv_sleep(CLI_RETRY_MS);
        }
        free(name);
    }
    free(full);
    return !is_over;
}

bool cli_wait_retries_call(const char *path)
{
    if (errno != ETIMEDOUT || cli_wait_left_ms() == 0)
        return false;
    uv_sleep(CLI_RETRY_MS);
    bool responds = wait_for_directories(path);
    errno = ETIMEDOUT;
    return responds;
}

bool cli_wait_run(struct cli *cli, const bool *done, void (*cancel)(void *arg), void *arg)
{
    if (total_ms == 0)
        return cli_run(cli, done);
    /* The delay is a second wait, so that it also passes if this process was not running earlier. */
    if (cli_run_for(cli, done, cli_left_ms(cli)) || cli->interrupted ||
        cli_run_for(cli, done, CANCEL_DELAY_MS) || cli->interrupted)
        return *done;
    cancel(arg);
    return cli_run_for(cli, done, cli->timeout_ms);
}
