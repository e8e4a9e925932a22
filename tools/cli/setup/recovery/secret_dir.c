#include "tools/cli/setup/recovery/secret_dir.h"

#include "tools/cli/core/subprocess.h"
#include "tools/cli/setup/host/host.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

static const int signals[] = {SIGINT, SIGTERM, SIGHUP};
static struct secret_dir *volatile innermost;
static pid_t creator;

static int remove_when_told(const void *arg)
{
    const struct secret_dir *d = arg;
    char byte;
    for (unsigned i = 0; i < sizeof signals / sizeof signals[0]; i++)
        (void)signal(signals[i], SIG_IGN);
    (void)setsid(); /* A signal to the process group must not reach the cleaner. */
    (void)close(d->pipe[1]);
    while (read(d->pipe[0], &byte, 1) < 0 && errno == EINTR)
        continue;
    host_exec((const char *const[]){"rm", "-rf", "--", d->path, NULL});
}

static void run_cleaner(const struct secret_dir *d)
{
    if (write(d->pipe[1], "", 1) == 1)
        (void)waitpid(d->cleaner, NULL, 0);
}

/* The keys are gone by the time the caller of this program sees it exit. */
static void on_signal(int number)
{
    for (const struct secret_dir *d = innermost; d != NULL && getpid() == creator; d = d->outer)
        run_cleaner(d);
    (void)raise(number);
}

struct secret_dir *secret_dir_create(void)
{
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND};
    struct secret_dir d = {
        .path = "/tmp/holdfast-backup.XXXXXX", .pipe = {-1, -1}, .outer = innermost};
    if (mkdtemp(d.path) == NULL)
        return NULL;
    d.cleaner = pipe2(d.pipe, O_CLOEXEC) == 0 ? subprocess_start(remove_when_told, &d) : -1;
    if (d.cleaner < 0) {
        int error = errno;
        (void)close(d.pipe[0]);
        (void)close(d.pipe[1]);
        (void)rmdir(d.path);
        errno = error;
        return NULL;
    }
    struct secret_dir *created = xcalloc(1, sizeof *created);
    *created = d;
    creator = getpid();
    innermost = created;
    for (unsigned i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        struct sigaction old;
        if (sigaction(signals[i], NULL, &old) == 0 && old.sa_handler == SIG_DFL)
            (void)sigaction(signals[i], &action, NULL);
    }
    return created;
}

void secret_dir_remove(struct secret_dir *d)
{
    if (d == NULL)
        return;
    run_cleaner(d);
    innermost = d->outer;
    (void)close(d->pipe[0]);
    (void)close(d->pipe[1]);
    free(d);
}
