/* Swaps the data of this host's node when the node moves to another cluster.
 *
 * The node is stopped meanwhile.  All renames stay inside the data directory, which may be a
 * separate file system.  An interrupted take-over resumes according to the subdirectories that it
 * finds:
 *
 *     new-cluster/         incomplete: start over
 *     new-cluster.whole/   complete; the old files are being moved to old-cluster/
 *     new-cluster.coming/  the new files are being moved into place
 *     only old-cluster/    the new files are in place: start the node
 *
 * The node itself creates only regular files there, so every subdirectory belongs to this module.
 */
#include "tools/cli/setup/host/host.h"

#include "tools/cli/core/subprocess.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#define NEW    HOST_NODE_DATA "/new-cluster"
#define WHOLE  HOST_NODE_DATA "/new-cluster.whole"
#define COMING HOST_NODE_DATA "/new-cluster.coming"
#define OLD    HOST_NODE_DATA "/old-cluster"

static int fail(const char *path)
{
    return cli_fail(EXIT_CANT_WRITE, "%s: %s", path, strerror(errno));
}

[[nodiscard]] static int sync_data(void)
{
    int fd = open(HOST_NODE_DATA, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int code = fd < 0 || fsync(fd) < 0 ? fail(HOST_NODE_DATA) : EXIT_DONE;
    if (fd >= 0)
        (void)close(fd); /* A read-only descriptor has no errors to report. */
    return code;
}

/* Move all files, but not subdirectories, from `from` to `to`.  Idempotent. */
[[nodiscard]] static int move_files(const char *from, const char *to)
{
    const struct dirent *entry;
    DIR *list = opendir(from);
    int code = EXIT_DONE;
    if (list == NULL)
        return fail(from);
    while (code == EXIT_DONE && (entry = readdir(list)) != NULL) {
        struct stat st;
        char *source = xasprintf("%s/%s", from, entry->d_name);
        char *target = xasprintf("%s/%s", to, entry->d_name);
        if (lstat(source, &st) < 0 || (!S_ISDIR(st.st_mode) && rename(source, target) < 0))
            code = fail(source);
        free(target);
        free(source);
    }
    (void)closedir(list);
    return code == EXIT_DONE ? sync_data() : code;
}

static int remove_all(const char *path)
{
    const char *const argv[] = {"rm", "-rf", "--", path, NULL};
    return host_run(argv) == 0 ? EXIT_DONE : cli_fail(EXIT_CANT_WRITE, "cannot remove %s", path);
}

/* Return an unused path for old data.  The caller frees it. */
static char *aside_path(void)
{
    for (unsigned long long s = clock_wall_ns(clock_system()) / NS_PER_S;; s++) {
        char *path = xasprintf(HOST_NODE_DATA "/left-%llu", s);
        if (access(path, F_OK) < 0)
            return path;
        free(path);
    }
}

int host_data_need_writable(void)
{
    static const char probe[] = HOST_NODE_DATA "/write-test";
    RETURN_IF_FAILED(host_make_dir(HOST_NODE_DATA, 0700));
    if ((mkdir(probe, 0700) < 0 && errno != EEXIST) || rmdir(probe) < 0)
        return cli_fail(EXIT_CANT_WRITE,
                        "cannot write to " HOST_NODE_DATA
                        ": %s: mount a working disk there, and retry",
                        strerror(errno));
    return sync_data();
}

int host_data_move_aside(char **ret_aside)
{
    char *aside = aside_path();
    int code = host_make_dir(aside, 0700);
    if (code == EXIT_DONE)
        code = move_files(HOST_NODE_DATA, aside);
    *ret_aside = aside;
    return code;
}

bool host_data_swap_begun(void)
{
    return access(WHOLE, F_OK) == 0 || access(COMING, F_OK) == 0 || access(OLD, F_OK) == 0;
}

bool host_data_swap_done(void)
{
    return access(OLD, F_OK) == 0 && access(WHOLE, F_OK) < 0 && access(COMING, F_OK) < 0;
}

/* Create an empty new-cluster/ that the node's user owns. */
static int make_new(void)
{
    const struct passwd *user = getpwnam(HOST_NODE_USER);
    if (user == NULL)
        return host_need_user(HOST_NODE_USER);
    RETURN_IF_FAILED(remove_all(NEW));
    RETURN_IF_FAILED(host_make_dir(NEW, 0700));
    if (chown(NEW, user->pw_uid, user->pw_gid) < 0)
        return fail(NEW);
    return EXIT_DONE;
}

int host_data_make(const struct host_node *node, const char *wait)
{
    static const char target[] = NEW;
    AUTO_FREE char *id = xasprintf("%llu", (unsigned long long)node->id);
    AUTO_FREE char *member = xasprintf("%s=%s,%s", id, node->raft, node->client);
    const char *const argv[] = {"holdfastd",
                                "--restore",
                                HOST_NODE_DATA,
                                "--take-over",
                                "--data",
                                target,
                                "--id",
                                id,
                                "--member",
                                member,
                                "--tls",
                                node->tls,
                                wait != NULL ? "--restore-wait" : NULL,
                                wait,
                                NULL};
    RETURN_IF_FAILED(make_new());
    if (host_run_as_node(argv) != 0)
        return cli_fail(EXIT_REFUSED, "cannot create the new cluster; the old data is unchanged");
    return EXIT_DONE;
}

/* Exit with the parent, so that this child is not still running when the user retries. */
static int exec_until_parent_exits(const void *argv)
{
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    host_exec(argv);
}

int host_data_restore(const struct host_node *node, const char *snapshot, const char *wait)
{
    static const char target[] = NEW, owner[] = HOST_NODE_USER ":";
    AUTO_FREE char *member =
        xasprintf("%llu=%s,%s", (unsigned long long)node->id, node->raft, node->client);
    const char *const argv[] = {"holdfastd",    "--config",
                                HOST_NODE_CONF, "--log-level=info",
                                "--restore",    snapshot,
                                "--take-over",  "--old-data",
                                HOST_NODE_DATA, "--data",
                                target,         "--member",
                                member,         wait != NULL ? "--restore-wait" : NULL,
                                wait,           NULL};
    RETURN_IF_FAILED(make_new());
    /* Only root can read the backup and the data that was moved aside. */
    if (subprocess_run(exec_until_parent_exits, argv) != 0 ||
        host_run((const char *const[]){"chown", "-R", owner, target, NULL}) != 0)
        return cli_fail(EXIT_REFUSED, "cannot create the new cluster; the old data is unchanged");
    return EXIT_DONE;
}

int host_data_swap(void)
{
    if (access(NEW, F_OK) == 0 && rename(NEW, WHOLE) < 0)
        return fail(NEW);
    if (access(WHOLE, F_OK) == 0) {
        RETURN_IF_FAILED(host_make_dir(OLD, 0700));
        RETURN_IF_FAILED(move_files(HOST_NODE_DATA, OLD));
        if (rename(WHOLE, COMING) < 0)
            return fail(WHOLE);
        RETURN_IF_FAILED(sync_data());
    }
    if (access(COMING, F_OK) < 0)
        return EXIT_DONE;
    RETURN_IF_FAILED(move_files(COMING, HOST_NODE_DATA));
    if (rmdir(COMING) < 0)
        return fail(COMING);
    return EXIT_DONE;
}

int host_data_swap_keeping_old(void)
{
    AUTO_FREE char *aside = aside_path();
    RETURN_IF_FAILED(host_data_swap());
    if (rmdir(OLD) < 0) {
        RETURN_IF_FAILED(rename(OLD, aside) == 0 ? sync_data() : fail(OLD));
        (void)printf("The old cluster's data is in %s: remove it when it is no longer needed.\n",
                     aside);
    }
    return EXIT_DONE;
}

int host_data_abort(void)
{
    return remove_all(NEW);
}

int host_data_remove_old(void)
{
    return remove_all(OLD);
}
