/* flock(2) for the workers.
 *
 * A non-blocking flock reports an outage as a busy lock, but the checkers require a holder for each
 * refusal.  The mount counts the real causes, so a refusal is recorded as such only if those counters
 * and the number of daemon restarts are the same as before the call.  Otherwise its outcome is unknown. */
#include "tests/linear/worker.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>

/* Add the lines of a file that begin with `prefix` to an FNV-1a hash.  Return: false on an error. */
static bool hash_lines(const char *path, const char *prefix, uint64_t *hash)
{
    char line[512];
    FILE *file = fopen(path, "re");

    if (file == nullptr)
        return false;
    while (fgets(line, sizeof line, file) != nullptr) {
        /* The style "inode" removes files all the time, and recognizes that case itself. */
        if (strncmp(line, prefix, strlen(prefix)) != 0 || strstr(line, "ESTALE") != nullptr)
            continue;
        for (const char *c = line; *c != '\0'; c++)
            *hash = (*hash ^ (uint8_t)*c) * UINT64_C(0x100000001b3);
    }
    bool is_complete = !ferror(file);
    (void)fclose(file);
    return is_complete;
}

/* Return true unless the counters are known to be unchanged since the previous call. */
static bool may_have_failed(struct worker *w)
{
    uint64_t before = w->flock_errors, hash = UINT64_C(0xcbf29ce484222325);
    bool is_known =
        hash_lines(".holdfast/metrics", "holdfast_mount_try_flock_errors_total", &hash) &&
        hash_lines(".holdfast/status", "restarts=", &hash);

    w->flock_errors = is_known ? hash : 0;
    return !is_known || hash != before;
}

int worker_flock(struct worker *w, const struct hold *h, bool wait)
{
    if (!wait && w->flock_errors == 0)
        (void)may_have_failed(w);
    if (flock(h->fd, (h->shared ? LOCK_SH : LOCK_EX) | (wait ? 0 : LOCK_NB)) == 0)
        return 0;
    int error = errno;
    return error == EAGAIN && !wait && may_have_failed(w) ? ETIMEDOUT : error;
}
