/* Validates the arguments of subcommands that take several locks. */
#include "tools/cli/core/cli.h"
#include "tools/cli/core/wait.h"

#include <errno.h>
#include <sys/stat.h>

int cli_check_pool(const struct cli_lock_options *opt, const char *what, int n, char **words)
{
    if (opt->count != 0 && !opt->any)
        return cli_fail(
            EXIT_USAGE,
            "--count needs --any and the locks of a pool; for a semaphore, use --limit");
    if (opt->any && (n < 1 || n > (int)LOCK_POOL_MAX))
        return cli_fail(EXIT_USAGE, "%s takes 1 to %u paths with --any", what, LOCK_POOL_MAX);
    if (opt->count > (unsigned)n)
        return cli_fail(EXIT_USAGE, "--count %u exceeds the size of the pool, %d; list more locks",
                        opt->count, n);
    /* A newline separates the granted locks, so such a name would appear to be two locks. */
    for (int i = 0; i < n && opt->count > 1; i++)
        if (strchr(words[i], '\n') != NULL)
            return cli_fail(EXIT_USAGE, "%s: with --count, a path must not contain a newline",
                            words[i]);
    return EXIT_DONE;
}

int cli_check_overlap(
    char **words, char *const *paths, unsigned i, bool together, bool rejects_nested)
{
    for (unsigned k = 0; k < i; k++) {
        struct bytes path = bytes_str(paths[i]), other = bytes_str(paths[k]);
        if (bytes_equal(path, other))
            return cli_fail(EXIT_USAGE, "%s and %s are one lock; list it only once", words[k],
                            words[i]);
        if (together && (lock_covers(path, other) || lock_covers(other, path)))
            return cli_fail(EXIT_USAGE,
                            "%s and %s: one is in the other, so the tree lock already covers it",
                            words[k], words[i]);
        if (together && rejects_nested &&
            (lock_is_below(path, other) || lock_is_below(other, path)))
            return cli_fail(EXIT_USAGE,
                            "%s and %s: a name cannot be both a lock and a directory; to lock a "
                            "directory and everything in it, use 'holdfast run --tree'",
                            words[k], words[i]);
    }
    return EXIT_DONE;
}

int cli_check_pattern(const char *word, bool is_name)
{
    struct stat st;
    /* Only names with wildcards are checked, because each stat() takes the mount's full timeout
     * while the cluster is unreachable. */
    if (strpbrk(word, "*?") == NULL)
        return EXIT_DONE;
    if (is_name)
        return cli_fail(EXIT_USAGE,
                        "%s: patterns are not expanded in lock names; list each lock of the pool",
                        word);
    do {
        if (stat(word, &st) == 0)
            return EXIT_DONE;
    } while (cli_wait_retries_call(word));
    if (errno == ETIMEDOUT)
        return cli_fail_mount(word);
    if (errno == ENOENT)
        return cli_fail(EXIT_USAGE,
                        "%s: no such file, so the shell did not expand the pattern; make a file "
                        "for each lock of the pool",
                        word);
    return EXIT_DONE;
}
