/* Entry point of holdfastd, the daemon that runs one Raft node. */
#include "raftstore/base/log.h"
#include "raftstore/base/memory.h"
#include "raftstore/base/notify.h"
#include "raftstore/base/sanitized.h"
#include "raftstore/base/stdio_fds.h"
#include "raftstore/base/version.h"
#include "raftstore/node/check.h"
#include "raftstore/node/node.h"
#include "raftstore/node/node_restore.h"
#include "raftstore/node/options.h"
#include "raftstore/options/option_check.h"
#include "raftstore/telemetry/otlp.h"
#include "raftstore/tls/pem.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

static const int signal_numbers[] = {SIGTERM, SIGINT, SIGHUP};
#define N_SIGNALS (sizeof signal_numbers / sizeof signal_numbers[0])

struct daemon {
    uv_loop_t loop;
    struct node *node;
    struct audit *audit; /* NULL if auditing is disabled. */
    struct otlp *otlp;   /* NULL if tracing is disabled. */
    uv_signal_t signals[N_SIGNALS];
    bool stopping;
    int exit_code;
};

static void on_stopped(void *arg)
{
    struct daemon *d = arg;
    d->node = NULL;
    for (unsigned i = 0; i < N_SIGNALS; i++)
        uv_close((uv_handle_t *)&d->signals[i], NULL);
}

static void stop(struct daemon *d)
{
    if (d->stopping)
        return;
    d->stopping = true;
    notify_systemd("STOPPING=1");
    node_stop(d->node, on_stopped, d);
}

/* Handle SIGHUP: reload the certificates and the policy, and reopen the audit log. */
static void reload(struct daemon *d)
{
    char *message = NULL;
    if (d->node == NULL || d->stopping)
        return;
    if (node_reload_tls(d->node, &message) < 0)
        LOG_ERROR("certificates not reloaded; keeping the old ones", "why=%s",
                  log_quote(bytes_str(message)));
    free(message);
    node_reload_policy(d->node);
    node_reopen_audit(d->node);
}

static void on_signal(uv_signal_t *signal, int number)
{
    struct daemon *d = signal->data;
    if (number == SIGHUP) {
        reload(d);
        return;
    }
    /* A second signal exits immediately. Raft and the leases recover as after a crash. */
    if (d->stopping) {
        LOG_WARN("stopping immediately", "signal=%d", number);
        _exit(d->exit_code);
    }
    stop(d);
}

static void on_failed(void *arg, const char *message)
{
    struct daemon *d = arg;
    (void)message; /* node_fail() has already logged the message. */
    d->exit_code = OPTIONS_EXIT_FAILED;
    stop(d);
}

/* Each connection needs a descriptor, so raise the soft limit to the hard limit. */
static void raise_descriptor_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur == limit.rlim_max)
        return;
    limit.rlim_cur = limit.rlim_max;
    if (setrlimit(RLIMIT_NOFILE, &limit) < 0)
        LOG_WARN("raising the descriptor limit failed", "why=%s",
                 log_quote(bytes_str(strerror(errno))));
}

static void signals_start(struct daemon *d)
{
    for (unsigned i = 0; i < N_SIGNALS; i++) {
        (void)uv_signal_init(&d->loop, &d->signals[i]); /* Fails only if out of descriptors. */
        d->signals[i].data = d;
        (void)uv_signal_start(&d->signals[i], on_signal, signal_numbers[i]);
    }
}

/* Log a startup or restore error, free `message`, and return the exit code. */
static int failed(const char *what, int rv, char *message)
{
    LOG_ERROR(what, "why=%s", log_quote(bytes_str(message != NULL ? message : uv_strerror(rv))));
    free(message);
    return rv == -EBADMSG  ? OPTIONS_EXIT_CORRUPT
           : rv == -EINVAL ? OPTIONS_EXIT_USAGE
                           : OPTIONS_EXIT_START;
}

static int start_failed(struct daemon *d, int rv, char *message)
{
    int code = failed("cannot start", rv, message);
    for (unsigned i = 0; i < N_SIGNALS; i++)
        uv_close((uv_handle_t *)&d->signals[i], NULL);
    (void)uv_run(&d->loop, UV_RUN_DEFAULT); /* Finish closing the handles. */
    return code;
}

/* Open the audit log and the span exporter. Both must exist before the node starts. */
static int telemetry_open(struct daemon *d,
                          const struct options_telemetry *t,
                          struct node_config *config,
                          char **ret_message)
{
    int rv = 0;
    if (t->audit != NULL)
        rv = audit_open(t->audit, 0, &config->audit, &config->audit_last, ret_message);
    d->audit = config->audit;
    if (rv < 0)
        return rv;
    struct otlp_config otlp = {
        .url = t->otlp,
        .ca_file = t->otlp_ca,
        .headers_file = t->otlp_headers,
        .insecure = config->insecure,
        .ratio = t->trace_ratio,
        .service = "holdfastd",
    };
    return otlp_start(&otlp, &d->otlp, &config->spans, ret_message);
}

/* Set the OTLP instance id. Node ids and addresses repeat across clusters, so the id includes the
 * random id of the data directory. */
static void name_instance(struct daemon *d, uint64_t id)
{
    char text[48];
    (void)snprintf(text, sizeof text, "%llu-%016llx", (unsigned long long)id,
                   (unsigned long long)node_incarnation(d->node));
    otlp_set_instance(d->otlp, text);
}

int main(int argc, char **argv)
{
    struct daemon d = {0};
    struct node_config config;
    struct options_telemetry telemetry;
    struct options_restore restore;
    char *message = NULL;
    stdio_fds_reserve();
    memory_init();
    int code = options_parse(argc, argv, &config, &telemetry, &restore);
    if (code >= 0)
        return code;
    if (option_is_checking()) {
        check_node(&config, &telemetry);
        return option_check_end(OPTIONS_EXIT_USAGE);
    }
    if (restore.inspect != NULL) {
        int error = node_inspect(restore.inspect, config.policy, restore.shows_digests, &message);
        return error == 0 ? OPTIONS_EXIT_OK : failed("cannot inspect the data", error, message);
    }
    if (restore.node.source != NULL) {
        int error = node_restore(&config, &restore.node, &message);
        return error == 0 ? OPTIONS_EXIT_OK : failed("cannot restore the cluster", error, message);
    }
    (void)signal(SIGPIPE, SIG_IGN); /* libuv reports EPIPE instead. */
    raise_descriptor_limit();
    int rv = uv_loop_init(&d.loop);
    if (rv < 0) {
        LOG_ERROR("cannot start", "why=%s", log_quote(bytes_str(uv_strerror(rv))));
        return OPTIONS_EXIT_START;
    }
    config.loop = &d.loop;
    config.on_failed = on_failed;
    config.arg = &d;
    /* Exit without freeing the lock tables, except under LeakSanitizer, which would report them as
     * leaks. */
    config.exits_after_stop = !SANITIZED_ADDRESS;
    signals_start(&d);
    pem_warn_if_bad_ca_bundle(telemetry.otlp_ca);
    rv = telemetry_open(&d, &telemetry, &config, &message);
    if (rv == 0)
        rv = node_start(&config, &d.node, &message);
    if (rv < 0) {
        code = start_failed(&d, rv, message);
    } else {
        name_instance(&d, config.id);
        LOG_INFO("serving", "node=%llu version=%s", (unsigned long long)config.id, version_text());
        notify_systemd("READY=1");
        (void)uv_run(&d.loop, UV_RUN_DEFAULT); /* Returns when all handles are closed. */
        code = d.exit_code;
    }
    otlp_stop(d.otlp);
    audit_close(d.audit);
    rv = uv_loop_close(&d.loop);
    if (rv < 0)
        LOG_WARN("event loop handles were left open at exit", "why=%s",
                 log_quote(bytes_str(uv_strerror(rv))));
    return code;
}
