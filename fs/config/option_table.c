/* Defines and parses the mount options, which are the same for -o and for configuration files. */
#include "fs/config/options_internal.h"

#include "raftstore/base/duration.h"
#include "raftstore/base/option_table.h"
#include "raftstore/base/protocol.h"
#include "raftstore/base/trace.h"
#include "raftstore/client/client.h"

#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    OPT_FILES = 1,
    OPT_PERSIST,
    OPT_KEEP,
    OPT_TTL,
    OPT_SESSION_TTL,
    OPT_TIMEOUT,
    OPT_DATA,
    OPT_TLS,
    OPT_HOST,
    OPT_ALLOW_OTHER,
    OPT_NOALLOW_OTHER,
    OPT_UNSEEN,
    OPT_RATE,
    OPT_RELEASE,
    OPT_LOST,
    OPT_GRACE,
    OPT_DIRWATCH,
    OPT_DIRCACHE,
    OPT_HTTP,
    OPT_HTTP_INSECURE,
    OPT_OTLP,
    OPT_OTLP_HEADERS,
    OPT_TRACE_RATIO,
    OPT_LOG,
    OPT_LOG_LEVEL,
    OPT_BACKGROUND,
    OPT_GUARD,
    OPT_GUARD_REQUIRED,
    OPT_TAKE_OVER,
    OPT_REMOUNT,
    OPT_CONFIG,
    OPT_KERNEL,  /* Passed on to the kernel as a mount flag. */
    OPT_IGNORED, /* Restates a default, or is meant for mount(8), fstab or systemd. */
};

/* The mount options.  One row may list several names, separated by ", ". */
static const struct option_row rows[] = {
    {OPT_FILES, "files", NULL, "support lock and pid files; implies autorenew"},
    {OPT_PERSIST, "persist", NULL, "keep every name until it is removed; implies files"},
    {OPT_TTL, "ttl", "TIME", "set the time to live of leases (30s)"},
    {OPT_KEEP, "autorenew, keep", NULL, "renew each lease as long as its holder lives"},
    {OPT_SESSION_TTL, "session_ttl", "TIME", "set the session timeout (10s)"},
    {OPT_TIMEOUT, "timeout", "TIME", "set the timeout of requests to the cluster (10s)"},
    {OPT_DATA, "data", "DIR", "store the data of SOURCE local in DIR"},
    {OPT_TLS, "tls", "DIR", "use TLS 1.3 with the certificates in DIR"},
    {OPT_HOST, "host", "NAME", "report this host name (this machine's name)"},
    {OPT_ALLOW_OTHER, "allow_other", NULL, "allow access by other users (if root mounts)"},
    {OPT_NOALLOW_OTHER, "noallow_other", NULL, "deny access by other users (unless root mounts)"},
    {OPT_UNSEEN, "unseen", "uid|token", "authorize invisible processes by uid or token (uid)"},
    {OPT_RATE, "rate", "RATE", "limit lock requests per user, such as 600/m:50"},
    {OPT_RELEASE, "release", "sync|async", "make rm wait for a durable release, or not (sync)"},
    {OPT_LOST, "lost", "SIGNAL", "signal a process that loses a lock; or 'freeze'"},
    {OPT_GRACE, "grace", "TIME", "send KILL this long after lost= (0: no KILL)"},
    {OPT_DIRWATCH, "dirwatch", NULL, "report other mounts' changes to directory watches"},
    {OPT_DIRCACHE, "dircache", "TIME", "cache directory attributes for this long (10ms)"},
    {OPT_HTTP, "http", "HOST:PORT", "serve /metrics, /healthz and /readyz in plaintext"},
    {OPT_HTTP_INSECURE, "http_insecure", NULL, "allow http= on a non-loopback address"},
    {OPT_OTLP, "otlp", "URL", "send spans to this collector (OTLP/HTTP, JSON)"},
    {OPT_OTLP_HEADERS, "otlp_headers", "FILE", "send the HTTP headers in FILE to the collector"},
    {OPT_TRACE_RATIO, "trace_ratio", "N", "trace this fraction of requests, 0 to 1 (0)"},
    {OPT_LOG, "log", "FILE", "write the log to FILE"},
    {OPT_LOG_LEVEL, "log_level", "LEVEL", "error, warn, info or debug (info)"},
    {OPT_CONFIG, "config", "FILE", "read options from FILE, like --config"},
    {OPT_BACKGROUND, "bg, fg", NULL, "mount even if the cluster is unreachable, or fail"},
    {OPT_GUARD, "guard, noguard", NULL, "make the underlying directory immutable, or don't"},
    {OPT_GUARD_REQUIRED, "guard_required", NULL, "fail if the directory cannot be made immutable"},
    {OPT_TAKE_OVER, "take_over", NULL, "take over a running mount from its process"},
    {OPT_REMOUNT, "remount", NULL, "change the flags below on an existing mount"},
    {OPT_KERNEL, "ro, noexec, noatime, sync, dirsync", NULL, "set these flags as in mount(8)"},
    {OPT_IGNORED, "rw, exec, atime, relatime, async, suid, nosuid, dev, nodev", NULL, "no effect"},
    {OPT_IGNORED, "auto, noauto, user, nouser, users, owner, group, _netdev, nofail", NULL,
     "no effect here; mount(8) and systemd read them"},
    {OPT_IGNORED, "diratime, nodiratime, strictatime, norelatime, lazytime, nolazytime", NULL,
     "no effect"},
    {OPT_IGNORED, "iversion, noiversion, mand, nomand, silent, loud, nosymfollow", NULL,
     "no effect"},
    {OPT_IGNORED, "defaults, default_permissions", NULL, "no effect"},
    {OPT_IGNORED, "helper", "TYPE", "no effect; mount(8) may pass it on"},
    {OPT_IGNORED, "uhelper", "TYPE", "no effect; mount(8) may pass it on"},
    {OPT_IGNORED, "user", "NAME", "no effect; mount(8) may pass it on"},
    {OPT_IGNORED, "comment", "TEXT", "no effect, like all options that begin with x-"},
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

void options_add_names(struct buf *out)
{
    for (const struct option_row *row = rows; row->id != 0; row++)
        for (const char *name = row->name; *name != '\0'; name += strspn(name, ", ")) {
            size_t n = strcspn(name, ",");
            buf_printf(out, " %.*s", (int)n, name);
            name += n;
        }
}

void options_print_rows(void)
{
    option_table_print(rows, "  ", '=');
}

static const struct option_row *find_row(const char *name, bool has_value)
{
    for (const struct option_row *row = rows; row->id != 0; row++)
        if ((row->argument != NULL) == has_value && options_has_name(row->name, name))
            return row;
    return NULL;
}

static void set_flag(struct options *o, int id, const char *name)
{
    switch (id) {
    case OPT_ALLOW_OTHER:
        o->allow_other = true;
        break;
    case OPT_NOALLOW_OTHER:
        o->allow_other = false;
        break;
    case OPT_PERSIST:
        o->persist = o->files = o->keep = true;
        break;
    case OPT_FILES:
        o->files = o->keep = true;
        break;
    case OPT_KEEP:
        o->keep = true;
        break;
    case OPT_DIRWATCH:
        o->dirwatch = true;
        break;
    case OPT_HTTP_INSECURE:
        o->http_insecure = true;
        break;
    case OPT_BACKGROUND:
        o->background = strcmp(name, "bg") == 0;
        break;
    case OPT_GUARD:
        o->guard = strcmp(name, "guard") == 0 ? GUARD_ALWAYS : GUARD_NONE;
        break;
    case OPT_GUARD_REQUIRED:
        o->guard = GUARD_REQUIRED;
        break;
    case OPT_TAKE_OVER:
        o->take_over = true;
        break;
    case OPT_REMOUNT:
        o->remount = true;
        break;
    case OPT_KERNEL:
        buf_printf(&o->fuse, "%s%s", o->fuse.size > 0 ? "," : "", name);
        break;
    default: /* OPT_IGNORED */
        break;
    }
}

static int parse_time(const char *name,
                      const char *value,
                      uint64_t min_ms,
                      uint64_t max_ms,
                      uint64_t *ret,
                      char **ret_message)
{
    if (duration_parse(bytes_str(value), true, ret) == 0 && *ret >= min_ms && *ret <= max_ms)
        return 0;
    return options_refuse(ret_message, "%s= requires a time such as 30s, 1500ms or 2m, not '%s'",
                          name, value);
}

int options_set_text(const char *name, const char *value, char **target, char **ret_message)
{
    if (value[0] == '\0')
        return options_refuse(ret_message, "%s= requires a value", name);
    free(*target);
    *target = xstrdup(value);
    return 0;
}

static int parse_lost(struct options *o, const char *value, char **ret_message)
{
    const char *bare = strncmp(value, "SIG", 3) == 0 ? value + 3 : value;
    o->lost_freeze = strcmp(value, "freeze") == 0;
    o->lost_signal = 0;
    for (int i = 1; i < NSIG; i++) {
        const char *known = sigabbrev_np(i);
        if (known != NULL && strcmp(known, bare) == 0)
            o->lost_signal = i;
    }
    if (o->lost_freeze || o->lost_signal != 0)
        return 0;
    return options_refuse(ret_message, "lost= requires a signal name such as TERM, or freeze");
}

/* Parse the value of an option that takes a keyword, a number or an address. */
static int parse_word(struct options *o, int id, const char *value, char **ret_message)
{
    switch (id) {
    case OPT_RATE:
        if (rate_limit_parse(value, &o->rate) == 0)
            return 0;
        return options_refuse(ret_message,
                              "rate= requires NUMBER[/s|/m|/h][:BURST], such as 100/s or "
                              "600/m:50");
    case OPT_UNSEEN:
        o->unseen_by_uid = strcmp(value, "uid") == 0;
        if (o->unseen_by_uid || strcmp(value, "token") == 0)
            return 0;
        return options_refuse(ret_message, "unseen= must be uid or token");
    case OPT_RELEASE:
        o->release_async = strcmp(value, "async") == 0;
        if (o->release_async || strcmp(value, "sync") == 0)
            return 0;
        return options_refuse(ret_message, "release= must be sync or async");
    case OPT_LOST:
        return parse_lost(o, value, ret_message);
    case OPT_HTTP:
        if (address_parse(value, &o->http) == 0 && !o->http.is_unix)
            return 0;
        return options_refuse(ret_message, "http= requires HOST:PORT");
    case OPT_TRACE_RATIO:
        if (trace_ratio_parse(value, &o->trace_ratio) == 0)
            return 0;
        return options_refuse(ret_message, "trace_ratio= must be a number from 0 to 1");
    case OPT_LOG_LEVEL:
        if (log_level_parse(value, &o->log_level) == 0)
            return 0;
        return options_refuse(ret_message, "log_level= must be error, warn, info or debug");
    default: /* OPT_IGNORED */
        return 0;
    }
}

static int
parse_value(struct options *o, const struct option_row *row, const char *value, char **ret_message)
{
    const char *name = row->name;
    switch (row->id) {
    case OPT_TTL:
        return parse_time(name, value, LOCK_TTL_MS_MIN, LOCK_TTL_MS_MAX, &o->ttl_ms, ret_message);
    case OPT_SESSION_TTL:
        return parse_time(name, value, 100, LOCK_TTL_MS_MAX, &o->session_ttl_ms, ret_message);
    case OPT_GRACE:
        return parse_time(name, value, 0, CLIENT_GRACE_MS_MAX, &o->grace_ms, ret_message);
    case OPT_TIMEOUT:
        return parse_time(name, value, 1, UINT64_C(86400000), &o->timeout_ms, ret_message);
    case OPT_DIRCACHE:
        return parse_time(name, value, 0, UINT64_C(3600000), &o->dircache_ms, ret_message);
    case OPT_DATA:
        return options_set_text(name, value, &o->data, ret_message);
    case OPT_TLS:
        return options_set_text(name, value, &o->tls, ret_message);
    case OPT_OTLP:
        return options_set_text(name, value, &o->otlp, ret_message);
    case OPT_OTLP_HEADERS:
        return options_set_text(name, value, &o->otlp_headers, ret_message);
    case OPT_LOG:
        return options_set_text(name, value, &o->log, ret_message);
    case OPT_HOST:
        /* A value of the form ":NAME" is a suffix for this machine's host name.  It may exceed the
         * length limit, as Kubernetes names do, and is truncated later. */
        if ((value[0] != ':' && strlen(value) > LOCK_HOST_BYTES_MAX) ||
            strchr(value, '/') != NULL || strcmp(value, ":") == 0)
            return options_refuse(ret_message,
                                  "host= must be a name of at most %u bytes without slashes",
                                  LOCK_HOST_BYTES_MAX);
        return options_set_text(name, value, &o->host, ret_message);
    default:
        return parse_word(o, row->id, value, ret_message);
    }
}

/* Append an option to o->settings, and drop the earlier occurrence that it overrides. */
static void
record_setting(struct options *o, const struct option_row *row, const char *name, const char *value)
{
    unsigned n = 0;
    for (unsigned i = 0; i < o->n_settings; i++) {
        if (strcmp(o->settings[i].name, name) != 0) {
            o->settings[n++] = o->settings[i];
        } else {
            free(o->settings[i].name);
            free(o->settings[i].value);
        }
    }
    o->settings = xrealloc(o->settings, (n + 1) * sizeof *o->settings);
    o->settings[n] =
        (struct mount_setting){xstrdup(name), value != NULL ? xstrdup(value) : NULL, row->argument};
    o->n_settings = n + 1;
}

int options_set(struct options *o, const char *name, const char *value, char **ret_message)
{
    const struct option_row *row = find_row(name, value != NULL);
    if (row == NULL)
        return strncmp(name, "x-", 2) == 0 ? 0 : -ENOENT;
    int r = 0;
    if (value != NULL)
        r = parse_value(o, row, value, ret_message);
    else
        set_flag(o, row->id, name);
    if (r == 0 && row->id != OPT_IGNORED && row->id != OPT_CONFIG)
        record_setting(o, row, name, value);
    return r;
}

int options_wants_value(const char *name)
{
    return find_row(name, true) != NULL ? 1 : find_row(name, false) != NULL ? 0 : -1;
}
