/* `holdfast backup save` and `holdfast backup check`. */
#include "tools/cli/setup/recovery/backup.h"

#include "tools/cli/admin/admin.h"
#include "tools/cli/core/subprocess.h"
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/cert/identities.h"
#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/recovery/secret_dir.h"
#include "tools/cli/setup/setup.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define SNAPSHOT     "locks.db"
#define SQLITE_MAGIC "SQLite format 3"

struct backup_program {
    const char *const *argv;
    int output;
};

static int exec_to_file(const void *arg)
{
    const struct backup_program *p = arg;
    (void)dup2(p->output, STDOUT_FILENO);
    host_exec(p->argv);
}

static bool run_to_file(const char *const *argv, int fd)
{
    return subprocess_run(exec_to_file, &(struct backup_program){argv, fd}) == 0;
}

int backup_need_gnu_option(const char *program, const char *option, const char *package)
{
    const char *const argv[] = {"sh",    "-c",   "\"$0\" \"$1\" --version >/dev/null 2>&1",
                                program, option, NULL};
    RETURN_IF_FAILED(host_need_program(program));
    if (host_run(argv) == 0)
        return EXIT_DONE;
    return cli_fail(EXIT_REFUSED,
                    "cannot use this host's %s for backups: it does not support %s.  "
                    "Install GNU %s and retry",
                    program, option, package);
}

static json_t *inspect(const char *source, const char *policy)
{
    const char *const argv[] = {
        "holdfastd", "--inspect", source, "--digests", policy != NULL ? "--policy" : NULL,
        policy,      NULL};
    FILE *output = tmpfile();
    json_t *state = NULL;
    if (output == NULL)
        return NULL;
    if (run_to_file(argv, fileno(output)) && fseek(output, 0, SEEK_SET) == 0)
        state = json_loadf(output, 0, NULL);
    (void)fclose(output);
    return state;
}

json_t *backup_inspect_data(const char *dir)
{
    char *meta = xasprintf("%s/meta.db", dir);
    json_t *state = access(meta, F_OK) == 0 ? inspect(dir, NULL) : NULL;
    free(meta);
    return state;
}

/* ---- Checking -------------------------------------------------------------------------------- */

static int make_directory(struct backup *b)
{
    RETURN_IF_FAILED(backup_need_gnu_option("tar", "--force-local", "tar"));
    RETURN_IF_FAILED(host_need_program("gzip"));
    b->scratch = secret_dir_create();
    if (b->scratch == NULL)
        return cli_fail(EXIT_CANT_WRITE, "cannot create a directory in /tmp: %s", strerror(errno));
    b->dir = b->scratch->path;
    (void)snprintf(b->snapshot, sizeof b->snapshot, "%s/" SNAPSHOT, b->dir);
    return EXIT_DONE;
}

static int fail_invalid(const char *file, const char *why)
{
    return cli_fail(EXIT_BAD_DATA,
                    "cannot use the backup %s: %s.  Use another file from 'holdfast backup save'",
                    file, why);
}

static int unpack(const char *file, struct backup *b)
{
    struct tls_context *tls = NULL;
    int code = make_directory(b);
    if (code != EXIT_DONE)
        return code;
    const char *const argv[] = {
        "tar", "--force-local", "--no-overwrite-dir", "-xzf", file, "-C", b->dir, NULL};
    char *conf = xasprintf("%s" HOST_NODE_CONF, b->dir), *message = NULL;
    char *tls_dir = xasprintf("%s" HOST_NODE_TLS, b->dir);
    if (host_run(argv) != 0)
        code = fail_invalid(file, "it is truncated, corrupt or not a backup, or /tmp is full");
    else if (access(b->snapshot, F_OK) < 0)
        code = fail_invalid(file, "the archive has no " SNAPSHOT);
    else if (host_read_node_file(conf, &b->node) < 0)
        code = fail_invalid(file, "the archive has no valid node.conf");
    else if (tls_context_load(tls_dir, &tls, &message) < 0)
        code = fail_invalid(file, message);
    tls_context_unref(tls);
    free(message);
    free(tls_dir);
    free(conf);
    return code;
}

int backup_open(const char *file, struct backup *ret)
{
    char magic[sizeof SQLITE_MAGIC] = "";
    *ret = (struct backup){.file = file};
    int fd = open(file, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    int code = fd >= 0 && pread(fd, magic, sizeof magic - 1, 0) >= 0
                   ? host_need_program("holdfastd")
                   : cli_fail(EXIT_NOTHING, "cannot read the backup %s: %s", file, strerror(errno));
    if (fd >= 0)
        (void)close(fd);
    if (strcmp(magic, SQLITE_MAGIC) == 0)
        (void)snprintf(ret->snapshot, sizeof ret->snapshot, "%s", file);
    else if (code == EXIT_DONE)
        code = unpack(file, ret);
    if (code != EXIT_DONE)
        return code;
    char *policy = ret->node.policy != NULL ? xasprintf("%s/%s", ret->dir, ret->node.policy) : NULL;
    ret->state = inspect(ret->snapshot, policy);
    free(policy);
    return ret->state != NULL
               ? EXIT_DONE
               : fail_invalid(file, "its snapshot is corrupt or needs a newer version");
}

void backup_close(struct backup *b)
{
    secret_dir_remove(b->scratch);
    host_node_deinit(&b->node);
    json_decref(b->state);
}

static int drop_owner(const struct backup *b, const char *user, const char *group, const char *name)
{
    bool has_user = getpwnam(user) != NULL, has_group = getgrnam(group) != NULL;
    if (has_user && has_group)
        return EXIT_DONE;
    char *path = xasprintf("%s/%s", b->dir, name), *owner = xasprintf("%s:%s", user, group);
    char *quoted_owner = advice_quote(owner), *quoted_name = advice_quote(name);
    int code = EXIT_DONE;
    if (lchown(path, has_user ? (uid_t)-1 : 0, has_group ? (gid_t)-1 : 0) < 0)
        code =
            cli_fail(EXIT_CANT_WRITE, "cannot give %s to root: %s.  Create its owner %s, and retry",
                     name, strerror(errno), owner);
    else
        cli_report("warning: /%s goes to root, because its %s does not exist here.  Once it does, "
                   "run:" ADVICE_RUN "chown %s /%s",
                   name, has_user ? "group" : "user", quoted_owner, quoted_name);
    free(quoted_name);
    free(quoted_owner);
    free(owner);
    free(path);
    return code;
}

int backup_drop_unknown_owners(const struct backup *b)
{
    const char *const argv[] = {"tar",   "--force-local", "--quoting-style=literal",
                                "-tvzf", b->file,         NULL};
    regex_t entry; /* MODE USER/GROUP SIZE DATE TIME NAME */
    regmatch_t m[4];
    char line[2 * PATH_MAX];
    if (regcomp(&entry, "^[-d][^ ]+ ([^/]+)/([^/]*[^/ ]) +[0-9]+ [-0-9]+ [:0-9]+ (.+)$",
                REG_EXTENDED | REG_NEWLINE) != 0)
        return cli_fail(EXIT_OS, "cannot list the backup %s: out of memory", b->file);
    FILE *list = tmpfile();
    int code = list != NULL && run_to_file(argv, fileno(list)) && fseek(list, 0, SEEK_SET) == 0
                   ? EXIT_DONE
                   : fail_invalid(b->file, "its files cannot be listed");
    while (code == EXIT_DONE && list != NULL && fgets(line, sizeof line, list) != NULL) {
        if (regexec(&entry, line, 4, m, 0) != 0)
            continue; /* A link has no access rights of its own. */
        line[m[1].rm_eo] = line[m[2].rm_eo] = line[m[3].rm_eo] = '\0';
        code = drop_owner(b, line + m[1].rm_so, line + m[2].rm_so, line + m[3].rm_so);
    }
    if (list != NULL)
        (void)fclose(list);
    regfree(&entry);
    return code;
}

static int print_summary(const struct cli *cli, const char *file, const struct backup *b)
{
    struct stat st = {0};
    char when[32];
    json_t *names = json_object_get(b->state, "administrators");
    json_int_t index = cert_integer(b->state, "index"), level = cert_integer(b->state, "level");
    (void)stat(b->snapshot, &st);
    const char *saved = text_of_wall((uint64_t)st.st_mtime * 1000, when);
    if (cli->json)
        return print_json(json_pack("{s:s, s:s, s:I, s:I, s:I, s:O}", "file", file, "saved", saved,
                                    "index", index, "level", level, "node", (json_int_t)b->node.id,
                                    "administrators", names));
    (void)printf("%s is intact: saved %s, log index %lld, feature level %lld.\n", file, saved,
                 index, level);
    if (b->node.id != 0)
        (void)printf("It has the configuration and private keys of the node at %s.\n",
                     b->node.client);
    else
        (void)printf("It is a snapshot, without configuration or keys.\n");
    for (size_t i = 0, n = json_array_size(names); i < n; i++)
        (void)printf("%s %s%s", i == 0 ? "Administrators:" : "",
                     json_string_value(json_array_get(names, i)), i + 1 == n ? "\n" : "");
    return EXIT_DONE;
}

int cli_backup_check(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    struct backup b;
    (void)options;
    if (n != 2)
        return cli_fail(EXIT_USAGE, "usage: holdfast backup check FILE");
    int code = backup_open(words[1], &b);
    if (code == EXIT_DONE)
        code = print_summary(cli, words[1], &b);
    backup_close(&b);
    return code;
}

/* ---- Saving ---------------------------------------------------------------------------------- */

/* List the links without a target, such as an editor's lock, at which tar would fail. */
static bool list_dangling_links(const char *file)
{
    const char *const argv[] = {
        "sh", "-c", "cd / && find -L \"$0\" -type l >\"$1\"", &BACKUP_CONFIG_DIR[1], file, NULL};
    return host_run(argv) == 0;
}

/* Write the archive to `fd`.  Links are followed, because their targets can be lost with the host.
 * Join tokens are omitted, so that a restore does not revive a revoked one. */
static bool pack(const struct backup *b, int fd)
{
    char target[8] = "", dangling[64];
    const char *argv[20] = {"tar", "-czhf-", "--hard-dereference",
                            "--exclude=etc/holdfast/ca/invitations"};
    unsigned n = 4;
    (void)snprintf(dangling, sizeof dangling, "%s/dangling", b->dir);
    if (list_dangling_links(dangling)) {
        argv[n++] = "--no-wildcards";
        argv[n++] = "--exclude-from";
        argv[n++] = dangling;
    }
    if (readlink(HOST_ROOT_TLS, target, sizeof target - 1) > 0 && strcmp(target, "tls") == 0)
        argv[n++] = "--exclude=etc/holdfast/tls-root"; /* The restore creates this link. */
    argv[n++] = "-C";
    argv[n++] = b->dir;
    argv[n++] = SNAPSHOT;
    argv[n++] = "-C/";
    argv[n++] = &BACKUP_CONFIG_DIR[1];
    if (access(HOST_NODE_OPTIONS, F_OK) == 0)
        argv[n++] = &HOST_NODE_OPTIONS[1];
    if (b->node.policy != NULL && strstr(b->node.policy, BACKUP_CONFIG_DIR "/") != b->node.policy)
        argv[n] = b->node.policy + strspn(b->node.policy, "/");
    int lock = cert_lock();
    bool is_done = run_to_file(argv, fd);
    cert_unlock(lock);
    return is_done;
}

/* The archive replaces `file` only after it has passed the check. */
[[nodiscard]] static int
write_archive(const struct cli *cli, const struct backup *b, const char *file)
{
    struct backup copy = {0};
    char *temporary = xasprintf("%s.part-XXXXXX", file);
    int fd = mkostemp(temporary, O_CLOEXEC), rv = fd < 0 ? -errno : 0, code = EXIT_CANT_WRITE;
    if (fd >= 0)
        code = pack(b, fd) ? backup_open(temporary, &copy)
                           : cli_fail(code, "cannot write %s: fix the error above and retry", file);
    if (code == EXIT_DONE)
        rv = snapshot_commit(fd, temporary, file);
    else if (fd >= 0)
        (void)close(fd);
    if (rv < 0)
        code = cli_fail(EXIT_CANT_WRITE, "cannot write %s: %s", file, strerror(-rv));
    if (code == EXIT_DONE)
        code = print_summary(cli, file, &copy);
    else if (fd >= 0)
        (void)unlink(temporary);
    backup_close(&copy);
    free(temporary);
    return code;
}

int cli_backup_save(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    struct stat st;
    (void)options;
    if (n != 2 || words[1][0] == '\0' || strcmp(words[1], "-") == 0)
        return cli_fail(EXIT_USAGE, "usage: holdfast backup save FILE");
    if (lstat(words[1], &st) == 0 && !S_ISREG(st.st_mode))
        return cli_fail(EXIT_CANT_WRITE, "cannot replace %s: it is not a regular file", words[1]);
    AUTO(backup_close) struct backup b = {0};
    RETURN_IF_FAILED(host_need_root("backup save"));
    if (host_read_node(&b.node) < 0 || strcmp(b.node.tls, HOST_NODE_TLS) != 0)
        return cli_fail(
            EXIT_REFUSED,
            "cannot save a backup: this host has no node with certificates in " HOST_NODE_TLS
            ".  Run the command on a node, or save only the locks with 'holdfast snapshot save'");
    RETURN_IF_FAILED(make_directory(&b));
    free(cli->cluster);
    cli->cluster = identities_known_addresses(HOST_NODE_TLS);
    cli->tls_dir = access(HOST_ROOT_TLS, F_OK) == 0 ? HOST_ROOT_TLS : HOST_NODE_TLS;
    RETURN_IF_FAILED(snapshot_save(cli, "backup save", b.snapshot, false));
    return write_archive(cli, &b, words[1]);
}
