/* Defines and parses the mount options, which are the same for -o and for configuration files. */
#include "fs/host/config/options_internal.h"

#include "raftstore/base/duration.h"
#include "raftstore/base/protocol.h"
#include "raftstore/client/client.h"
#include "raftstore/options/option_table.h"

#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The argument of a row's `set` handler, which returns 0 or the result of options_refuse(). */
struct assignment {
    struct options *options;
    const char *name; /* The name that the user gave, if the row has several. */
    char **ret_message;
};

static int set_files(void *arg, const char *value)
{
    const struct assignment *a = arg;
    (void)value;
    a->options->files = a->options->keep = true;
    return 0;
}

static int set_noallow_other(void *arg, const char *value)
{
    const struct assignment *a = arg;
    (void)value;
    a->options->allow_other = false;
    return 0;
}

static int set_background(void *arg, const char *value)
{
    const struct assignment *a = arg;
    (void)value;
    a->options->background = strcmp(a->name, "bg") == 0;
    return 0;
}

static int set_guard(void *arg, const char *value)
{
    const struct assignment *a = arg;
    (void)value;
    if (strcmp(a->name, "guard_required") == 0)
        a->options->guard = GUARD_REQUIRED;
    else
        a->options->guard = strcmp(a->name, "guard") == 0 ? GUARD_ALWAYS : GUARD_NONE;
    return 0;
}

static int add_kernel_flag(void *arg, const char *value)
{
    const struct assignment *a = arg;
    (void)value;
    buf_printf(&a->options->fuse, "%s%s", a->options->fuse.size > 0 ? "," : "", a->name);
    return 0;
}

static int set_host(void *arg, const char *value)
{
    const struct assignment *a = arg;
    /* A value of the form ":NAME" is a suffix for this machine's host name.  It may exceed the
         * length limit, as Kubernetes names do, and is truncated later. */
    if ((value[0] != ':' && strlen(value) > LOCK_HOST_BYTES_MAX) || strchr(value, '/') != NULL ||
        strcmp(value, ":") == 0)
        return options_refuse(a->ret_message,
                              "host= must be a name of at most %u bytes without slashes",
                              LOCK_HOST_BYTES_MAX);
    return options_set_text(a->name, value, &a->options->host, a->ret_message);
}

static int set_unseen(void *arg, const char *value)
{
    const struct assignment *a = arg;
    a->options->unseen_by_uid = strcmp(value, "uid") == 0;
    if (a->options->unseen_by_uid || strcmp(value, "token") == 0)
        return 0;
    return options_refuse(a->ret_message, "unseen= must be uid or token");
}

static int set_rate(void *arg, const char *value)
{
    const struct assignment *a = arg;
    if (rate_limit_parse(value, &a->options->rate) == 0)
        return 0;
    return options_refuse(a->ret_message,
                          "rate= requires NUMBER[/s|/m|/h][:BURST], such as 100/s or "
                          "600/m:50");
}

static int set_release(void *arg, const char *value)
{
    const struct assignment *a = arg;
    return strcmp(value, "sync") == 0 ? 0 : options_refuse(a->ret_message, "release= must be sync");
}

static int set_log_level(void *arg, const char *value)
{
    const struct assignment *a = arg;
    if (log_level_parse(value, &a->options->log_level) == 0)
        return 0;
    return options_refuse(a->ret_message, "log_level= must be error, warn, info or debug");
}

static int set_lost(void *arg, const char *value)
{
    const struct assignment *a = arg;
    const char *bare = strncmp(value, "SIG", 3) == 0 ? value + 3 : value;
    a->options->lost_signal = 0;
    for (int i = 1; i < NSIG; i++) {
        const char *known = sigabbrev_np(i);
        if (known != NULL && strcmp(known, bare) == 0)
            a->options->lost_signal = i;
    }
    if (a->options->lost_signal != 0)
        return 0;
    return options_refuse(
        a->ret_message, "lost= requires a signal name such as TERM; to stop no job, use noprotect");
}

static int set_lost_scope(void *arg, const char *value)
{
    const struct assignment *a = arg;
    a->options->lost_only_renewed = strcmp(value, "renewed") == 0;
    if (a->options->lost_only_renewed || strcmp(value, "all") == 0)
        return 0;
    return options_refuse(a->ret_message, "lost_scope= must be all or renewed");
}

static int set_protect(void *arg, const char *value)
{
    const struct assignment *a = arg;
    (void)value;
    a->options->is_unprotected = strcmp(a->name, "noprotect") == 0;
    return 0;
}

#define FIELD(member) OPTION_FIELD(struct options, member)

/* The mount options.  One row may list several names, separated by ", ".  An option with neither a
 * field nor a handler is accepted and ignored here.  A field needs an `error` unless it is a flag,
 * a string or a duration. */
static const struct option_row rows[] = {
    {"files", NULL, "treat all names as lock files; implies autorenew", .set = set_files},
    {"persist", NULL, "keep every name until it is removed; implies files", OPTION_FLAG,
     FIELD(persist), .set = set_files},
    {"ttl", "TIME", "set the time to live of leases (30s; renewed: 60s)", OPTION_DURATION,
     FIELD(ttl_ms), LOCK_TTL_MS_MIN, LOCK_TTL_MS_MAX},
    {"autorenew", NULL, "renew each lease as long as its holder lives", OPTION_FLAG, FIELD(keep)},
    {"session_ttl", "TIME", "set the session timeout (45s; noprotect: 10s)", OPTION_DURATION,
     FIELD(session_ttl_ms), 100, LOCK_TTL_MS_MAX},
    {"timeout", "TIME", "set the timeout of requests to the cluster (10s)", OPTION_DURATION,
     FIELD(timeout_ms), 1, 86400000},
    {"data", "DIR", "store the data of SOURCE local in DIR", OPTION_COPY, FIELD(data)},
    {"history_age", "TIME", "local: keep past holds this long; 0 = off (30d)", OPTION_DURATION,
     FIELD(history_age_ms), 0, HISTORY_AGE_MS_MAX},
    {"history_mib", "N", "local: limit the history to N MiB; 0 = off (256)", OPTION_NUMBER,
     FIELD(history_mib), 0, HISTORY_MIB_MAX},
    {"tls", "DIR", "use TLS 1.3 with the certificates in DIR", OPTION_COPY, FIELD(tls)},
    {"host", "NAME", "report this host name (this machine's name)", .set = set_host},
    {"allow_other", NULL, "allow access by other users (if root mounts)", OPTION_FLAG,
     FIELD(allow_other)},
    {"noallow_other", NULL, "deny access by other users (unless root mounts)",
     .set = set_noallow_other},
    {"unseen", "uid|token", "noprotect: how to authorize unseen processes (uid)",
     .set = set_unseen},
    {"rate", "RATE", "limit lock requests per user, such as 600/m:50", .set = set_rate},
    {"protect", NULL, "stop a job before its lock moves (the default)", .set = set_protect},
    {"noprotect", NULL, "let a job continue after it has lost its lock", .set = set_protect},
    {"lost", "SIGNAL", "send this signal to a job that loses a lock (TERM)", .set = set_lost},
    {"lost_scope", "all|renewed", "choose the locks to protect (renewed; lost=: all)",
     .set = set_lost_scope, .is_advanced = true},
    {"grace", "TIME", "send KILL this long after that signal (5s)", OPTION_DURATION,
     FIELD(grace_ms), 1, CLIENT_GRACE_MS_MAX},
    {"dirwatch", NULL, "report other mounts' changes to directory watches", OPTION_FLAG,
     FIELD(dirwatch)},
    {"nowaitdirs", NULL, "treat .wait=... as an ordinary name", OPTION_FLAG, FIELD(no_wait_dirs),
     .is_advanced = true},
    {"dircache", "TIME", "cache directory attributes (by latency, 10ms to 1s)", OPTION_DURATION,
     FIELD(dircache_ms), 0, 3600000, .is_advanced = true},
    {"http", "HOST:PORT", "serve /metrics, /healthz and /readyz in plaintext", OPTION_ADDRESS,
     FIELD(http), .error = "requires HOST:PORT"},
    {"http_insecure", NULL, "allow http= on a non-loopback address", OPTION_FLAG,
     FIELD(http_insecure)},
    {"otlp", "URL", "send spans to this collector (OTLP/HTTP, protobuf)", OPTION_COPY, FIELD(otlp)},
    {"otlp_headers", "FILE", "send the HTTP headers in FILE to the collector", OPTION_COPY,
     FIELD(otlp_headers)},
    {"trace_ratio", "N", "trace this fraction of requests, 0 to 1 (0)", OPTION_RATIO,
     FIELD(trace_ratio), .error = "must be a number from 0 to 1"},
    {"log", "FILE", "write the log to FILE", OPTION_COPY, FIELD(log)},
    {"log_level", "LEVEL", "error, warn, info or debug (info)", .set = set_log_level},
    {"config", "FILE", "read options from FILE, like --config"},
    {"bg, fg", NULL, "mount even if the cluster is unreachable, or fail", .set = set_background},
    {"guard, noguard", NULL, "make the underlying directory immutable, or don't", .set = set_guard},
    {"guard_required", NULL, "fail if the directory cannot be made immutable", .set = set_guard},
    {"take_over", NULL, "take over a running mount from its process", OPTION_FLAG,
     FIELD(take_over)},
    {"remount", NULL, "change the flags below on an existing mount", OPTION_FLAG, FIELD(remount)},
    {"ro, noexec, noatime, sync, dirsync", NULL, "set these flags as in mount(8)",
     .set = add_kernel_flag},
    {"rw, exec, atime, relatime, async, suid, nosuid, dev, nodev", NULL, "no effect"},
    {"auto, noauto, user, nouser, users, owner, group, _netdev, nofail", NULL,
     "no effect here; mount(8) and systemd read them"},
    {"diratime, nodiratime, strictatime, norelatime, lazytime, nolazytime", NULL, "no effect"},
    {"iversion, noiversion, mand, nomand, silent, loud, nosymfollow", NULL, "no effect"},
    {"defaults, default_permissions", NULL, "no effect"},
    {"release", "sync", "no effect; rm always waits for a durable release", .set = set_release},
    {"helper", "TYPE", "no effect; mount(8) may pass it on"},
    {"uhelper", "TYPE", "no effect; mount(8) may pass it on"},
    {"user", "NAME", "no effect; mount(8) may pass it on"},
    {"comment", "TEXT", "no effect, like all options that begin with x-"},
    {0},
};

int options_refuse(char **ret_message, const char *format, ...)
{
    char *before = *ret_message;
    va_list args;
    va_start(args, format);
    char *message = xvasprintf(format, args);
    va_end(args);
    *ret_message = before != NULL ? xasprintf("%s\n%s", before, message) : xstrdup(message);
    free(before);
    free(message);
    return -EINVAL;
}

bool options_has_name(const char *names, const char *word)
{
    size_t size = strlen(word);
    for (const char *at = names; *at != '\0'; at += strspn(at, ", ")) {
        size_t n = strcspn(at, ",");
        if (n == size && memcmp(at, word, n) == 0)
            return true;
        at += n;
    }
    return false;
}

void options_print_rows(void)
{
    option_table_print(rows, "  ", '=');
}

static const struct option_row *find_row(const char *name, bool has_value)
{
    for (const struct option_row *row = rows; row->name != NULL; row++)
        if ((row->argument != NULL) == has_value && options_has_name(row->name, name))
            return row;
    return NULL;
}

int options_set_text(const char *name, const char *value, char **target, char **ret_message)
{
    if (value[0] == '\0')
        return options_refuse(ret_message, "%s= requires a value", name);
    free(*target);
    *target = xstrdup(value);
    return 0;
}

static int refuse_value(const struct option_row *row, const char *value, char **ret_message)
{
    if (row->error != NULL)
        return options_refuse(ret_message, "%s= %s", row->name, row->error);
    if (row->type == OPTION_DURATION)
        return options_refuse(ret_message,
                              "%s= requires a time such as 30s, 1500ms or 2m, not '%s'", row->name,
                              value);
    return options_refuse(ret_message, "%s= requires a value", row->name);
}

static bool overrides(const char *name, const char *earlier)
{
    static const char pair[] = "protect, noprotect";
    return strcmp(name, earlier) == 0 ||
           (options_has_name(pair, name) && options_has_name(pair, earlier));
}

/* Append an option to o->settings, and drop the earlier occurrence that it overrides. */
static void
record_setting(struct options *o, const struct option_row *row, const char *name, const char *value)
{
    unsigned n = 0;
    for (unsigned i = 0; i < o->n_settings; i++) {
        if (!overrides(name, o->settings[i].name)) {
            o->settings[n++] = o->settings[i];
        } else {
            free(o->settings[i].name);
            free(o->settings[i].value);
        }
    }
    ARRAY_RESERVE(o->settings, n, o->n_settings_alloc);
    o->settings[n] =
        (struct mount_setting){xstrdup(name), value != NULL ? xstrdup(value) : NULL, row->argument};
    o->n_settings = n + 1;
}

/* An option of version 1.0.0 that no longer exists.  It is not treated as unknown, because -s would
 * then ignore it. */
struct removed_option {
    const char *name, *value;
    const char *new_name, *new_value; /* What an inherited mount uses instead. */
    const char *message;
};

static const struct removed_option removed_options[] = {
    {"keep", NULL, "autorenew", NULL, "the option 'keep' was removed; use 'autorenew'"},
    {"release", "async", "release", "sync",
     "release=async was removed, because rm returned before the lock was released; remove the "
     "option, or use release=sync"},
    {"lost", "freeze", "lost", "TERM",
     "lost=freeze was removed, because a frozen job could resume without its lock; remove the "
     "option, or use lost=TERM"},
    {"grace", "0", "grace", OPTIONS_GRACE,
     "grace=0 was removed, because a job could outlive its lock; use a time such as grace=5s, or "
     "noprotect to stop no job"},
};

static const struct removed_option *find_removed(const char *name, const char *value)
{
    uint64_t ms;
    if (value != NULL && duration_parse(bytes_str(value), true, &ms) == 0 && ms == 0)
        value = "0";
    for (size_t i = 0; i < sizeof removed_options / sizeof removed_options[0]; i++) {
        const struct removed_option *r = &removed_options[i];
        if (strcmp(r->name, name) == 0 &&
            (value == NULL || r->value == NULL ? value == r->value : strcmp(r->value, value) == 0))
            return r;
    }
    return NULL;
}

int options_set(struct options *o, const char *name, const char *value, char **ret_message)
{
    const struct removed_option *removed = find_removed(name, value);
    if (removed != NULL && !o->is_inherited)
        return options_refuse(ret_message, "%s", removed->message);
    if (removed != NULL) {
        name = removed->new_name;
        value = removed->new_value;
        LOG_WARN("using the replacement of a removed option; change the option before the next "
                 "mount, which would fail",
                 "using=%s%s%s why=\"%s\"", name, value != NULL ? "=" : "",
                 value != NULL ? value : "", removed->message);
    }
    const struct option_row *row = find_row(name, value != NULL);
    if (row == NULL)
        return strncmp(name, "x-", 2) == 0 ? 0 : -ENOENT;
    if (!option_store(row, o, value))
        return refuse_value(row, value, ret_message);
    struct assignment assignment = {o, name, ret_message};
    int r = row->set != NULL ? row->set(&assignment, value) : 0;
    if (r == 0 && (row->type != OPTION_NO_FIELD || row->set != NULL))
        record_setting(o, row, name, value);
    return r;
}

int options_wants_value(const char *name)
{
    return find_row(name, true) != NULL ? 1 : find_row(name, false) != NULL ? 0 : -1;
}
