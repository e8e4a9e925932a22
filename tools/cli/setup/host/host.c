#include "tools/cli/setup/host/host.h"

#include "tools/cli/core/subprocess.h"
#include "tools/cli/setup/host/advice.h"

#include "raftstore/base/durable_file.h"
#include "raftstore/base/text_file.h"
#include "raftstore/options/config_file.h"
#include "tools/cli/setup/cert/ca.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define SBIN           ":/usr/local/sbin:/usr/sbin:/sbin"
#define FILE_BYTES_MAX (1024u * 1024u)
#define TLS_GROUP      "holdfast"

int host_need_root(const char *what)
{
    if (geteuid() == 0)
        return EXIT_DONE;
    return cli_fail(EXIT_NOT_ALLOWED, "%s must be run as root (use sudo)", what);
}

/* ---- Files ----------------------------------------------------------------------------------- */

int host_write_file(const char *path, const char *text, size_t size, mode_t mode)
{
    struct buf old = BUF_INIT;
    int rv = text_file_read(path, FILE_BYTES_MAX, &old);
    bool same = rv == 0 && old.size == size && memcmp(old.data, text, size) == 0;
    buf_deinit(&old);
    if (same)
        return EXIT_DONE;
    if (rv != -ENOENT)
        return cli_fail(EXIT_REFUSED, "%s already exists and was not overwritten", path);
    rv = durable_file_replace(path, bytes_of(text, size), mode, NULL);
    return rv == 0 ? EXIT_DONE
                   : cli_fail(EXIT_CANT_WRITE, "cannot write %s: %s", path, strerror(-rv));
}

static bool has_option(const struct config_file *config, const char *name, size_t size)
{
    for (unsigned i = 0; i < config->n_lines; i++)
        if (bytes_equal(bytes_str(config->lines[i].name), bytes_of(name, size)))
            return true;
    return false;
}

int host_complete_config(const char *path, const char *text)
{
    struct config_file config;
    struct buf out = BUF_INIT;
    char *message = NULL;
    if (access(path, F_OK) < 0)
        return host_write_file(path, text, strlen(text), 0644);
    int rv = strcmp(path, HOST_MOUNT_CONF) == 0 ? config_file_read_mount(path, &config, &message)
                                                : config_file_read(path, &config, &message);
    if (rv == 0)
        rv = text_file_read(path, FILE_BYTES_MAX, &out);
    if (out.size > 0 && out.data[out.size - 1] != '\n')
        buf_printf(&out, "\n");
    size_t old_size = out.size;
    for (const char *line = text; *line != '\0'; line += strcspn(line, "\n") + 1)
        if (line[0] != '#' && !has_option(&config, line, strcspn(line, " \n")))
            buf_add(&out, line, strcspn(line, "\n") + 1);
    if (rv == 0 && out.size > old_size)
        rv = durable_file_replace(path, buf_bytes(&out), 0644, NULL);
    int code = rv == 0 ? EXIT_DONE
                       : cli_fail(EXIT_CANT_WRITE, "cannot add the cluster's options to %s: %s",
                                  path, message != NULL ? message : strerror(-rv));
    config_file_deinit(&config);
    buf_deinit(&out);
    free(message);
    return code;
}

static int make_dir(const char *path, mode_t mode)
{
    if (mkdir(path, mode) < 0)
        return errno == EEXIST ? 0 : -errno;
    return durable_file_sync_parent(path);
}

int host_make_dir(const char *path, mode_t mode)
{
    char *copy = xstrdup(path);
    int rv = 0;
    for (char *slash = strchr(copy + 1, '/'); slash != NULL && rv == 0;
         slash = strchr(slash, '/')) {
        *slash = '\0';
        rv = make_dir(copy, 0755);
        *slash++ = '/';
    }
    if (rv == 0)
        rv = make_dir(path, mode);
    free(copy);
    return rv == 0 ? EXIT_DONE
                   : cli_fail(EXIT_CANT_WRITE, "cannot create %s: %s", path, strerror(-rv));
}

int host_make_csr(const char *dir, struct buf *ret_request)
{
    AUTO_FREE char *key = xasprintf("%s/tls.key", dir);
    AUTO_FREE char *message = NULL;
    RETURN_IF_FAILED(host_make_dir(dir, 0700));
    if (ca_request(key, ret_request, &message) < 0)
        return cli_fail(EXIT_CANT_WRITE, "%s", message);
    return EXIT_DONE;
}

int host_need_user(const char *name)
{
    if (getpwnam(name) != NULL)
        return EXIT_DONE;
    char *add = advice_add_user(name);
    int code = cli_fail(
        EXIT_REFUSED, "the system user '%s' does not exist.  Create it, and retry:" ADVICE_RUN "%s",
        name, add);
    free(add);
    return code;
}

/* Let root, and the service that uses the certificate directory, read it and its key. */
static int give_away(const char *dir, const char *key)
{
    bool is_node = strcmp(dir, HOST_NODE_TLS) == 0;
    bool is_shared = is_node || strcmp(dir, HOST_GATEWAY_TLS) == 0;
    const char *name = is_node ? HOST_NODE_USER : HOST_GATEWAY_USER;
    const struct passwd *user = getpwnam(name);
    const struct group *group = is_node ? getgrnam(TLS_GROUP) : NULL;
    if (is_shared && user == NULL)
        return host_need_user(name);
    gid_t gid = !is_shared ? 0 : group != NULL ? group->gr_gid : user->pw_gid;
    /* The node's key can fetch the CA key, so the gateway (in TLS_GROUP) must not read it. */
    if (chown(key, 0, is_shared ? user->pw_gid : 0) == 0 &&
        chmod(key, is_shared ? 0640 : 0600) == 0 && chown(dir, 0, gid) == 0 &&
        chmod(dir, is_shared ? 0750 : 0700) == 0)
        return EXIT_DONE;
    return cli_fail(EXIT_CANT_WRITE, "%s: %s", dir, strerror(errno));
}

int host_write_tls(const char *dir, struct bytes crt, struct bytes authority)
{
    AUTO_FREE char *crt_path = xasprintf("%s/tls.crt", dir);
    AUTO_FREE char *authority_path = xasprintf("%s/ca.crt", dir);
    AUTO_FREE char *key_path = xasprintf("%s/tls.key", dir);
    RETURN_IF_FAILED(host_write_file(authority_path, authority.data, authority.size, 0644));
    RETURN_IF_FAILED(host_write_file(crt_path, crt.data, crt.size, 0644));
    return give_away(dir, key_path);
}

/* ---- Programs -------------------------------------------------------------------------------- */

void host_exec(const char *const *argv)
{
    const char *path = getenv("PATH");
    char *longer = xasprintf("%s%s", path != NULL ? path : "/usr/bin:/bin", SBIN);
    (void)setenv("PATH", longer, 1);
    (void)execvp(argv[0], (char *const *)(uintptr_t)argv);
    (void)fprintf(stderr, "holdfast: cannot run %s: %s\n", argv[0], strerror(errno));
    _exit(127);
}

/* Search $PATH, followed by `more`.  Return: an owned path, or NULL. */
static char *search_path(const char *name, const char *more)
{
    const char *path = getenv("PATH"), *dir;
    char *all = xasprintf("%s%s", path != NULL ? path : "/usr/bin:/bin", more), *rest = all;
    char *found = NULL;
    while (found == NULL && (dir = strsep(&rest, ":")) != NULL) {
        char *file = xasprintf("%s/%s", dir, name);
        if (access(file, X_OK) == 0)
            found = file;
        else
            free(file);
    }
    free(all);
    return found;
}

char *host_find_program(const char *name)
{
    return search_path(name, SBIN);
}

bool host_is_in_path(const char *name)
{
    char *path = search_path(name, "");
    bool found = path != NULL;
    free(path);
    return found;
}

bool host_has_program(const char *name)
{
    char *path = host_find_program(name);
    bool found = path != NULL;
    free(path);
    return found;
}

int host_need_program(const char *name)
{
    return host_has_program(name)
               ? EXIT_DONE
               : cli_fail(EXIT_REFUSED, "%s is not installed: install it and retry", name);
}

static int exec_to_stderr(const void *argv)
{
    (void)dup2(STDERR_FILENO, STDOUT_FILENO);
    host_exec(argv);
}

int host_run(const char *const *argv)
{
    return subprocess_run(exec_to_stderr, argv);
}

bool host_has_systemd(void)
{
    return access("/run/systemd/system", F_OK) == 0; /* The same test as sd_booted(3). */
}

int host_start_service(const char *name)
{
    const char *const argv[] = {"systemctl", "--quiet", "enable", "--now", name, NULL};
    if (host_run(argv) == 0)
        return EXIT_DONE;
    return cli_fail(EXIT_OS, "cannot start %s: see 'journalctl -u %s', fix the problem and retry",
                    name, name);
}
