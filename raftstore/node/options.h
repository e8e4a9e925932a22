/* Parse the command line and configuration file of holdfastd. */
#ifndef HOLDFAST_NODE_OPTIONS_H
#define HOLDFAST_NODE_OPTIONS_H

#include "raftstore/node/node_restore.h"
#include "raftstore/options/option_table.h"

/* Exit codes of holdfastd. */
enum options_exit {
    OPTIONS_EXIT_OK = 0,
    OPTIONS_EXIT_START = 1, /* Startup or restore failed: address, permission or directory. */
    OPTIONS_EXIT_USAGE = OPTION_EXIT_USAGE, /* Invalid options. */
    OPTIONS_EXIT_CORRUPT = 3,               /* The data is corrupt or belongs to another node. */
    OPTIONS_EXIT_FAILED = 4,                /* Stopped because of a failure while running. */
};

/* Destinations of the audit log and of trace spans. */
struct options_telemetry {
    const char *audit;        /* Audit file; "-" = standard error; NULL = disabled. */
    const char *otlp;         /* URL of the span collector; NULL = none. */
    const char *otlp_ca;      /* PEM file of CAs for the collector; NULL = system CAs. */
    const char *otlp_headers; /* File of HTTP headers for the collector; NULL = none. */
    double trace_ratio;       /* Fraction of new traces to sample; OTLP_RATIO_NONE = not given. */
};

/* Options for restoring a cluster from a backup (node_restore.h). The process exits afterwards. */
struct options_restore {
    struct node_restore_options node; /* Its source is NULL without --restore. */
    const char *inspect;              /* The argument of --inspect, or NULL. */
    bool shows_digests;               /* --digests */
};

/* Parse the options, printing help, the version or an error as needed.
 *
 * @ret_config: all fields except loop, on_failed, audit and spans. Strings point into argv.
 * Return: -1 to continue; otherwise the code with which the process must exit. */
int options_parse(int argc,
                  char **argv,
                  struct node_config *ret_config,
                  struct options_telemetry *ret_telemetry,
                  struct options_restore *ret_restore);

#endif
