#include "fs/program/daemon/check_config.h"

#include "fs/host/sys/host.h"
#include "fs/program/daemon/daemon.h"
#include "raftstore/options/option_check.h"
#include "raftstore/options/option_table.h"
#include "raftstore/options/option_value.h"
#include "raftstore/telemetry/otlp.h"
#include "raftstore/tls/tls_check.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* Attribute the following errors to the configuration file line that sets `name` to `value`, if
 * any. */
static void set_error_line(const struct config_file *config, const char *name, const char *value)
{
    option_set_place(NULL, 0);
    for (unsigned i = 0; i < config->n_lines && value != NULL; i++) {
        const struct config_line *line = &config->lines[i];
        if (line->value != NULL && strcmp(line->name, name) == 0 && strcmp(line->value, value) == 0)
            option_set_place(config->path, line->number);
    }
}

static struct option_row row_of(const struct mount_setting *setting)
{
    return (struct option_row){.name = setting->name, .argument = setting->argument};
}

/* Print the settings in the format of option_reader_print_settings(). */
static void print_settings(const struct options *o)
{
    static const struct option_row source = {.name = "source", .argument = "HOST:PORT,..."};
    struct buf out = BUF_INIT;
    buf_printf(&out, OPTION_SETTINGS_HEADING "\n");
    if (o->source != NULL)
        option_value_add(&out, &source, o->source);
    for (unsigned i = 0; i < o->n_settings; i++) {
        const struct option_row row = row_of(&o->settings[i]);
        option_value_add(&out, &row, o->settings[i].value);
    }
    buf_add(&out, "\n", 1);
    (void)fwrite(out.data, 1, out.size, stdout);
    (void)fflush(stdout); /* Keep the order of this output and the errors on stderr. */
    buf_deinit(&out);
}

static void check_tls(const struct options *o)
{
    char *message = NULL;
    struct tls_context *tls = tls_check_directory("tls", o->tls);
    if (tls != NULL)
        option_check_result("tls",
                            daemon_check_host(o->tls, tls_context_identity(tls), o->host, &message),
                            &message);
    tls_context_unref(tls);
}

static void check_directory(const char *dir)
{
    char *path = host_mount_point(dir);
    if (path == NULL)
        (void)option_refuse("%s: no such mount point: %s", dir, strerror(errno));
    free(path);
}

static void check_telemetry(const struct options *o, const struct config_file *config)
{
    const struct otlp_config otlp = {
        .url = o->otlp,
        .headers_file = o->otlp_headers,
        .ratio = o->trace_ratio,
        .service = "holdfast-mount",
    };
    if (o->http.host[0] != '\0')
        option_check_listen("http", &o->http, o->http_insecure ? NULL : "http_insecure");
    set_error_line(config, "otlp_headers", o->otlp_headers);
    otlp_check_headers("otlp_headers", o->otlp_headers);
    set_error_line(config, "otlp", o->otlp);
    otlp_check("otlp", &otlp);
}

void check_mount(const struct options *o, const char *messages, const struct config_file *config)
{
    char *copy = xstrdup(messages != NULL ? messages : ""), *rest = copy, *line;
    struct stat st;
    option_check_begin();
    print_settings(o);
    while (messages != NULL && (line = strsep(&rest, "\n")) != NULL)
        (void)option_refuse("%s", line);
    free(copy);
    set_error_line(config, "source", o->source);
    if (o->source != NULL && !o->is_local)
        option_check_reach_all("source", o->source);
    set_error_line(config, "tls", o->tls);
    if (o->tls != NULL)
        check_tls(o);
    set_error_line(config, "log", o->log);
    /* A missing log file and its directory are created. */
    if (o->log != NULL && stat(o->log, &st) == 0)
        option_check_append("log", o->log);
    option_set_place(NULL, 0);
    if (o->dir != NULL && !o->make_dir)
        check_directory(o->dir);
    check_telemetry(o, config);
}
