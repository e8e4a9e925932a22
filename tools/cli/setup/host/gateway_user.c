/* `holdfast gateway add-user`: adds a user to the gateway, or replaces a user's roles.
 *
 * Passwords are stored in plaintext.  They are random, so they are valid nowhere else, and a
 * process that can read the file can also read the gateway's key, which grants as much. */
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/host/gateway.h"

#include "raftstore/auth/passwords.h"
#include "raftstore/auth/policy.h"
#include "raftstore/base/json_set.h"
#include "raftstore/base/random.h"

#include <ctype.h>
#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <poll.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <unistd.h>

#define NAME_BYTES_MAX 64u
#define RELOAD_MS      10000
#define FIRST_ROLE     "user"
#define NO_USER_FILES  HOST_GATEWAY_CONF " does not set 'passwords' and 'policy' to absolute paths"

/* Users are bound by name, because "*" would also match every subject of a later token issuer. */
static const char first_policy[] =
    "{\"version\": 1, \"roles\": {\"" FIRST_ROLE "\": {\"allow\": "
    "[{\"verbs\": [\"read\", \"acquire\"], \"paths\": [\"/\"]}]}}, \"bindings\": []}\n";

/* Return a file's text, `missing` if it does not exist, or NULL if it is unreadable. */
static char *read_file(const char *path, const char *missing)
{
    char *text = cert_read("", path);
    return text == NULL && access(path, F_OK) < 0 ? xstrdup(missing) : text;
}

/* Replace a file, or create one that only root and the gateway can read. */
[[nodiscard]] static int write_file(const char *path, const char *text)
{
    const struct passwd *user = getpwnam(HOST_GATEWAY_USER);
    bool is_new = access(path, F_OK) < 0;
    RETURN_IF_FAILED(cert_write("", path + 1, text, 0640));
    if (is_new && user != NULL && chown(path, 0, user->pw_gid) < 0)
        return cli_fail(EXIT_CANT_WRITE, "cannot set the group of %s: %s", path, strerror(errno));
    return EXIT_DONE;
}

char *gateway_password(const struct config_file *config, const char *name)
{
    const char *path = config_file_value(config, "passwords");
    char *text = path != NULL ? read_file(path, "") : NULL, *rest = text, *found = NULL;
    while (rest != NULL && found == NULL) {
        char *line = strsep(&rest, "\n");
        line += strspn(line, " \t");
        if (strcmp(strsep(&line, ":"), name) == 0 && line != NULL)
            found = xstrdup(strsep(&line, " \t"));
    }
    free(text);
    return found;
}

/* Remove the user's own bindings.  A pattern also applies to other users, so it stays. */
static void remove_bindings(json_t *bindings, const char *path, const char *name)
{
    for (size_t i = json_array_size(bindings); i-- > 0;) {
        const char *subject = cert_string(json_array_get(bindings, i), "subject");
        if (strcmp(subject, name) == 0)
            (void)json_array_remove(bindings, i);
        else if (fnmatch(subject, name, 0) == 0)
            cli_report("warning: the user '%s' also has the roles of the subject '%s'.  To "
                       "restrict the user, change that binding in %s",
                       name, subject, path);
    }
}

static int
set_binding(json_t *policy, const char *path, const char *name, const struct cli_admin_options *opt)
{
    json_t *roles = json_array();
    if (json_object_get(policy, "bindings") == NULL)
        json_set(policy, "bindings", json_array());
    remove_bindings(json_object_get(policy, "bindings"), path, name);
    (void)json_array_append_new(json_object_get(policy, "bindings"),
                                json_pack("{s:s, s:o}", "subject", name, "roles", roles));
    for (unsigned i = 0; i < opt->n_roles; i++) {
        const char *role = opt->roles[i];
        if (json_object_get(json_object_get(policy, "roles"), role) == NULL)
            return cli_fail(EXIT_REFUSED,
                            "cannot add the user '%s': %s has no role '%s'.  Define it there, "
                            "or choose another",
                            name, path, role);
        (void)json_array_append_new(roles, json_string(role));
    }
    char *json = json_dumps(policy, JSON_INDENT(2)), *text = xasprintf("%s\n", json);
    int code = write_file(path, text);
    free(text);
    free(json);
    return code;
}

static int fail_file(const char *name, const char *path, const char *why)
{
    return cli_fail(EXIT_REFUSED, "cannot add the user '%s': %s: %s.  Correct the file and retry",
                    name, path, why != NULL ? why : "it is unreadable or too large");
}

static int update_policy(const char *path, const char *name, const struct cli_admin_options *opt)
{
    struct policy *parsed = NULL;
    char *text = read_file(path, first_policy), *why = NULL;
    json_t *policy = text != NULL && policy_parse(bytes_str(text), &parsed, &why) == 0
                         ? json_loads(text, 0, NULL)
                         : NULL;
    int code = policy != NULL ? EXIT_DONE : fail_file(name, path, why);
    if (code == EXIT_DONE)
        code = set_binding(policy, path, name, opt);
    json_decref(policy);
    policy_free(parsed);
    free(why);
    free(text);
    return code;
}

/* Return the password file's text with a new user, or NULL if the gateway would reject it. */
static char *with_user(const char *path, const char *name, char **ret_why)
{
    struct buf copy = BUF_INIT;
    struct passwords *parsed = NULL;
    char *old = read_file(path, "");
    if (old == NULL)
        return NULL;
    char *text = xasprintf("%s%s%s:%016" PRIx64 "%016" PRIx64 "\n", old,
                           old[0] == '\0' || old[strlen(old) - 1] == '\n' ? "" : "\n", name,
                           random_system(), random_system());
    buf_printf(&copy, "%s", text);
    if (passwords_parse(&copy, &parsed, ret_why) < 0) {
        free(text);
        text = NULL;
    }
    passwords_free(parsed);
    passwords_forget(&copy);
    free(old);
    return text;
}

static bool has_user_files(const struct config_file *config)
{
    const char *passwords = config_file_value(config, "passwords");
    const char *policy = config_file_value(config, "policy");
    return passwords != NULL && policy != NULL && passwords[0] == '/' && policy[0] == '/';
}

static int create_file(const char *path, const char *text)
{
    return access(path, F_OK) == 0 ? EXIT_DONE : write_file(path, text);
}

int gateway_add_no_user(const struct config_file *config)
{
    if (!has_user_files(config))
        return cli_fail(EXIT_REFUSED, "cannot create the gateway's password file: " NO_USER_FILES
                                      ".  Set them, and retry");
    int fd = cert_lock(), code = create_file(config_file_value(config, "policy"), first_policy);
    if (code == EXIT_DONE)
        code = create_file(config_file_value(config, "passwords"), "");
    cert_unlock(fd);
    return code;
}

/* Add a user with a generated password, or replace its roles.  Missing files are created. */
static int
add_user(const struct config_file *config, const char *name, const struct cli_admin_options *opt)
{
    const char *passwords = config_file_value(config, "passwords");
    const char *policy = config_file_value(config, "policy");
    if (!has_user_files(config))
        return cli_fail(EXIT_REFUSED,
                        "cannot add the user '%s': " NO_USER_FILES ".  Set them, and retry.  "
                        "For a login that needs no local files, run 'holdfast user add %s --path "
                        "PATH' on a node",
                        name, name);
    int fd = cert_lock(), code;
    char *why = NULL, *old = gateway_password(config, name),
         *text = with_user(passwords, name, &why);
    code = text != NULL ? update_policy(policy, name, opt) : fail_file(name, passwords, why);
    if (code == EXIT_DONE && old == NULL)
        code = write_file(passwords, text);
    cert_unlock(fd);
    free(text);
    free(old);
    free(why);
    return code;
}

/* Signal the gateway, and wait until it has read the password file, so that the caller's next
 * command can log in. */
static void reload(const char *passwords)
{
    pid_t pid = service_pid(SERVICE_GATEWAY);
    struct pollfd watch = {.fd = inotify_init1(IN_CLOEXEC), .events = POLLIN};
    bool is_watched = inotify_add_watch(watch.fd, passwords, IN_CLOSE_NOWRITE) >= 0;
    if (pid == 0 || kill(pid, SIGHUP) < 0 || (is_watched && poll(&watch, 1, RELOAD_MS) <= 0)) {
        char *restart = advice_restart(SERVICE_GATEWAY);
        (void)fprintf(
            stderr,
            "holdfast: warning: no running gateway has read %s.  To apply it, run:" ADVICE_RUN
            "%s\n",
            passwords, restart);
        free(restart);
    }
    if (watch.fd >= 0)
        (void)close(watch.fd);
}

static bool is_user_name(const char *name)
{
    for (const char *c = name; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c) && strchr("._-@+", *c) == NULL)
            return false;
    return name[0] != '\0' && strlen(name) <= NAME_BYTES_MAX;
}

int cli_gateway_add_user(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    AUTO(config_file_deinit) struct config_file config = {0};
    if (n != 2)
        return cli_fail(EXIT_USAGE, "usage: holdfast gateway add-user NAME --role ROLE...");
    const char *name = words[1];
    if (!is_user_name(name))
        return cli_fail(
            EXIT_USAGE,
            "invalid user name '%s': use 1 to %u letters, digits and characters from ._-@+", name,
            NAME_BYTES_MAX);
    if (options->admin.n_roles == 0)
        return cli_fail(EXIT_USAGE,
                        "cannot add the user '%s' without --role: name a role of the gateway's "
                        "policy, where '" FIRST_ROLE "' initially allows every lock.  For a login "
                        "that is confined to a path, run 'holdfast user add %s --path PATH' on a "
                        "node",
                        name, name);
    RETURN_IF_FAILED(host_need_root("gateway add-user"));
    RETURN_IF_FAILED(host_read_gateway(&config));
    RETURN_IF_FAILED(cli_protect_output("login"));
    RETURN_IF_FAILED(add_user(&config, name, &options->admin));
    int fd = cert_lock(); /* reload() must not mistake another add-user for the gateway. */
    AUTO_FREE char *password = gateway_password(&config, name);
    reload(config_file_value(&config, "passwords"));
    cert_unlock(fd);
    if (password == NULL)
        return fail_file(name, config_file_value(&config, "passwords"), NULL);
    if (cli->json && password[0] == '$') /* '$' starts a hash. */
        return print_json(json_pack("{s:s}", "user", name));
    if (cli->json)
        return print_json(json_pack("{s:s, s:s}", "user", name, "password", password));
    if (password[0] != '$')
        (void)printf("%s:%s\n", name, password);
    return EXIT_DONE;
}
