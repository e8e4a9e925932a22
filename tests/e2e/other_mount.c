/* A preload library that spreads one program over two mounts.  Every second child of a process gets
 * its own mount namespace, with mount B in the place of its parent's mount A.
 *
 *   cc -shared -fPIC -o other_mount.so other_mount.c
 *   unshare -m env LD_PRELOAD=$PWD/other_mount.so SIDES=A:B PROGRAM...
 *
 * Inherited descriptors stay on the parent's mount.  tests/interop/README.md describes the use. */
#define _GNU_SOURCE
#include <limits.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

static char sides[2 * PATH_MAX];
static const char *other; /* Mount B in `sides`, or NULL. */
static unsigned n_forks;
static bool away; /* Whether this process uses mount B. */

static void on_fork(void)
{
    n_forks++;
}

static void check(int result, const char *what)
{
    if (result != 0)
        perror(what);
}

static void on_child(void)
{
    char directory[PATH_MAX] = "";
    bool changes = n_forks % 2 == 1;
    n_forks = 0;
    if (!changes || getcwd(directory, sizeof directory) == NULL)
        return;
    check(unshare(CLONE_NEWNS), "other_mount: unshare");
    if (away)
        check(umount2(sides, MNT_DETACH), "other_mount: umount");
    else
        check(mount(other, sides, NULL, MS_BIND, NULL), "other_mount: mount");
    away = !away;
    check(setenv("AWAY", away ? "1" : "0", 1), "other_mount: setenv");
    if (strncmp(directory, sides, strlen(sides)) == 0)
        check(chdir(directory), "other_mount: chdir"); /* The same path on mount B. */
}

[[gnu::constructor]] static void start(void)
{
    const char *given = getenv("SIDES"), *was_away = getenv("AWAY");
    char *colon;
    (void)snprintf(sides, sizeof sides, "%s", given != NULL ? given : "");
    if ((colon = strchr(sides, ':')) == NULL)
        return;
    *colon = '\0';
    other = colon + 1;
    away = was_away != NULL && *was_away == '1';
    (void)pthread_atfork(on_fork, NULL, on_child);
}
