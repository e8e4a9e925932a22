/* The command line tool `holdfast`: what its subcommands share.
 *
 * Each subcommand is a function of `struct cli` and its words; it prints its answer on stdout, one
 * sentence on stderr if it failed, and returns an exit code.  The client library is asynchronous;
 * cli_command() and its kin run the loop until the answer is there. */
#ifndef HOLDFAST_TOOLS_CLI_CORE_CLI_H
#define HOLDFAST_TOOLS_CLI_CORE_CLI_H

#include "raftstore/base/buf.h"
#include "raftstore/base/bytes.h"
#include "raftstore/client/client.h"
#include "raftstore/telemetry/otlp.h"
#include "raftstore/wire/codes.h"
#include "raftstore/wire/pack.h"

#include <jansson.h>
#include <signal.h>

/* Exit codes; those above 63 are of sysexits(3). */
enum cli_exit {
    EXIT_DONE = 0,
    EXIT_REFUSED = 1,          /* Held by somebody else, not held, forbidden by a rule;
                                  status --check: something is wrong. */
    EXIT_USAGE = 2,            /* Wrong arguments. */
    EXIT_BAD_DATA = 65,        /* policy check: the file is no policy. */
    EXIT_NOTHING = 66,         /* show: nobody holds it; policy check: no file. */
    EXIT_AWAY = 69,            /* No node answers, or no leader. */
    EXIT_DIFFER = 70,          /* status: nodes have different lock tables. */
    EXIT_OS = 71,              /* run: no process could be made. */
    EXIT_CANT_WRITE = 73,      /* snapshot save: the file. */
    EXIT_TIMED_OUT = 75,       /* --wait or --timeout ran out; run: held by others. */
    EXIT_NOT_ALLOWED = 77,     /* Not authorised. */
    EXIT_NOT_HOLDFAST = 78,    /* run: the file is not on a mount. */
    EXIT_LOST = 79,            /* run: the locks were lost before the command ended. */
    EXIT_NOT_EXECUTABLE = 126, /* run: the command. */
    EXIT_NOT_FOUND = 127,      /* run: the command. */
    EXIT_SIGNAL = 130,         /* Interrupted. */
};

#define CLI_ROLES_MAX      64
#define CLI_SESSION_TTL_MS 10000
#define CLI_RUN_GRACE_MS   5000

struct cli {
    uv_loop_t loop;
    struct client *client; /* NULL until it is needed. */
    char *cluster;         /* Owned: addresses. */
    char *socket;        /* Owned: that of the mount it was found by (fs/proxy/proxy.h); NULL = the
                                   nodes are asked without. */
    char *socket_key;    /* Owned. */
    char *socket_away;   /* Owned: a socket that can't be seen from here. */
    bool by_mount;       /* The command is one that a mount's socket is for. */
    const char *found;   /* Mount that named the cluster; NULL = none did. */
    const char *tls_dir; /* --tls or $HOLDFAST_TLS; NULL = in the clear. */
    struct tls_context *tls;    /* Of tls_dir, once it is needed. */
    const char *mount;          /* --mount or $HOLDFAST_MOUNT; NULL = /locks. */
    const char *otlp_url;       /* --otlp; NULL = none. */
    struct otlp *otlp;          /* The exporter; NULL = none. */
    struct spans *spans;        /* Likewise. */
    struct trace_context trace; /* That this process is part of; not set: none. */
    bool json;                  /* --json */
    bool errors;                /* --errors */
    uint64_t timeout_ms;        /* --timeout */
    bool timeout_given;
    uint64_t end_mono_ns; /* When that is over. */
    bool interrupted;     /* SIGINT or SIGTERM. */
    bool client_gone;
    char query_text[300]; /* The cluster's sentence to the last query, or "". */
    uv_signal_t signals[2];
    /* Options of acquire, renew, release, break. */
    uint64_t ttl_ms;  /* 0 = not given. */
    uint64_t wait_ms; /* 0 = don't wait. */
    bool wait_given;
    bool shared;
    uint64_t limit;    /* Of a semaphore; 0 = not given. */
    uint64_t token;    /* 0 = not given. */
    const char *owner; /* NULL = not given. */
    const char *note;
    /* Options of policy check. */
    const char *roles[CLI_ROLES_MAX];
    unsigned n_roles;
    bool certificate; /* The subject is a certificate's name. */
    /* Of run. */
    char **command;    /* Behind "--", ended by NULL; NULL = none. */
    int loss_signal;   /* 0 = not given. */
    uint64_t grace_ms; /* --grace; 0 for every other subcommand. */
    bool grace_given;
    bool command_only;         /* Its descendants don't matter. */
    bool tree;                 /* The paths are directories, with all that is in them. */
    bool pgoptions;            /* It gets the tokens in $PGOPTIONS, too. */
    bool any;                  /* One of the locks will do. */
    uint64_t at_least_ms;      /* They are held for so long; 0 = not given. */
    bool quiet;                /* That others have them is not worth a word. */
    int busy_status;           /* Exit status for that. */
    bool own_signals;          /* It looks after the signals itself. */
    uint64_t session_ttl_ms;   /* 0 = CLI_SESSION_TTL_MS. */
    struct sigaction old_pipe; /* What SIGPIPE did at the start. */
    void (*on_session)(void *arg, enum client_session_event event); /* NULL = none. */
    void (*on_event)(void *arg, const Hf__Event *event); /* Of the session; NULL = none. */
    void (*on_gap)(void *arg);
    void (*on_watch)(void *arg, uint64_t version, uint64_t index); /* As client_config.on_watch. */
    void *watch_arg;
    unsigned days; /* cert: 0 = not given. */
    bool check;    /* status --check */
    bool once;     /* top --once */
    bool hold;     /* cluster level --hold */
    bool release;  /* cluster level --release */
    /* Of cluster create, join, invite. */
    const char *name; /* NULL = not given. */
    unsigned port;    /* Likewise 0. */
    uint64_t for_ms;  /* Likewise 0. */
    unsigned uses;    /* Likewise 0. */
    bool list;
    const char *end; /* NULL = not given. */
    bool standby;    /* join --standby */
    bool yes;        /* take-over --yes */
};

/* ---- connect.c -------------------------------------------------------------------------- */

/* Find the cluster and make the client.  On failure a sentence is printed.
 *
 * Return: EXIT_DONE or another code. */
int cli_connect(struct cli *cli, bool with_session);

/* Load the certificates of --tls, if it was given.  Return: EXIT_DONE; else a sentence is printed.
 */
int cli_load_tls(struct cli *cli);

/* Reach the cluster by way of the mount that this directory is on, if that has a socket and no
 * certificates were given. */
void cli_use_mount(struct cli *cli, const char *directory);

/* Name the cluster's nodes, and the way to them. */
struct client_config cli_client_config(struct cli *cli);

/* The addresses of the cluster whose mount this directory is on; owned.  NULL with errno set:
 * ENODATA, ENOTSUP, ...: it is no such directory. */
char *cli_cluster_of(const char *directory);

/* What a lock is called whose name is `rest` as seen from a directory of a mount; owned.  The
 * directory need not be the mount's root: a container may see a part of the mount only.
 *
 * @ret_above: so many bytes of it are not from `rest`; may be NULL. */
char *cli_name_below(const char *directory, const char *rest, size_t *ret_above);

/* Close the client (ends its session). */
void cli_disconnect(struct cli *cli);

/* Time left of --timeout, in ms. */
uint64_t cli_left_ms(const struct cli *cli);

/* Run the loop until *done, an interrupt, or until it is clear that no node will ever let us in.
 * Return: *done. */
bool cli_run(struct cli *cli, const bool *done);

/* Has every node refused us for good? */
bool cli_is_refused(const struct cli *cli);

/* Run the loop for a while. */
void cli_sleep(struct cli *cli, uint64_t ms);

/* ---- lock_name.c ------------------------------------------------------------------------ */

/* A lock's name of an argument: "a/b" as it is; a file on a mount ("/locks/a/b", and "b" in /locks/a) is
 * translated, and that mount's cluster is taken if none was given.
 *
 * @ret_path: owned by the caller.
 * Return: EXIT_DONE; EXIT_USAGE with a sentence printed. */
int cli_path(struct cli *cli, const char *argument, char **ret_path);

/* May this be a lock's name? */
bool cli_path_valid(const char *path);

/* Say that it may not.  Return: EXIT_USAGE. */
int cli_fail_name(const char *argument);

/* The same word without the slashes at its end, which completion puts behind a directory. */
char *cli_without_slash(char *word);

/* ---- request.c -------------------------------------------------------------------------- */

/* An owner that nobody else is, nor was: this host's, process's and user's, and a random number.
 * Without that, processes of two containers with one host name could be the same one; and who asks
 * again for what he holds gets it. */
#define CLI_OWNER_BYTES (WIRE_OWNER_BYTES_MAX + 1)
void cli_make_owner(char out[CLI_OWNER_BYTES]);
/* Was it made so by a process of this host? */
bool cli_made_owner(struct bytes owner, uint32_t pid);

/* What a command came to. */
struct cli_result {
    int status;    /* As client_result.status; -EINTR: interrupted. */
    bool in_doubt; /* It was asked for before, in a session that has ended: that may be done. */
    uint32_t code;
    uint64_t token;
    uint64_t ttl_ms;
    uint64_t remaining_ms; /* Of the deadline that was granted; 0 = none. */
    char holder[1280];     /* LOCK_CONFLICT: for people. */
    char text[300];        /* Of a status: the cluster's sentence, or "". */
};
void cli_command(struct cli *cli, const Hf__Command *command, struct cli_result *ret_result);

/* Who is in the way of a lock, for a sentence.
 *
 * @path: what he holds, if it is another lock: that of a directory above, or one in the directory that is
 *        wanted; else empty. */
void cli_add_holder(struct buf *out, struct bytes owner, struct bytes path);

/* The same of an answer that came to a callback. */
void cli_result_set(struct cli_result *ret, const struct client_result *r);

/* Release a lease that its caller is not told of, unless its owner had it before. */
void cli_give_back(struct cli *cli, struct bytes path, uint64_t token);

/* After an acquire without an answer, or cli_give_back(): what was granted is given back, and what
 * waits leaves the queue, if we live long enough.  Takes some seconds at most; the next signal ends
 * it at once.
 *
 * Return: nothing is left; false: not known. */
bool cli_settle(struct cli *cli);

/* Ask; `fn` (may be NULL) sees the answer while it lives.  Return: status as client_reply.status,
 * -EINTR when interrupted; text (if not NULL) is filled with the cluster's sentence. */
typedef void (*cli_reply_fn)(void *arg, const struct client_reply *reply);
int cli_query(struct cli *cli, const Hf__Query *query, cli_reply_fn fn, void *arg);
int cli_admin(struct cli *cli,
              const Hf__Admin *admin,
              cli_reply_fn fn,
              void *arg,
              char *text,
              size_t text_size);

/* ---- preflight.c -------------------------------------------------------------------------- */

/* Wait for a majority of the voters, but not for one that does not come: unless --timeout says how
 * long, it is given up in seconds when too few answer.
 *
 * Return: EXIT_DONE; else a sentence about `what` is printed. */
int cli_need_majority(struct cli *cli, const char *what);
/* Does this node answer at its address for clients?  Return: likewise. */
int cli_need_node(struct cli *cli, const char *what, uint64_t id, const char *address);

/* ---- errors.c -------------------------------------------------------------------------- */

/* Say why nothing came of it.
 *
 * @text: the cluster's sentence, or ""; NULL: that of the last cli_query().
 * Return: the exit code that fits. */
int cli_fail_status(struct cli *cli, int status, const char *what, const char *text);
int cli_fail_code(const struct cli_result *r, const char *what, const char *path);

/* ---- tracing.c -------------------------------------------------------------------------- */

/* Take up the trace of the environment and start the exporter, if --otlp names one.
 *
 * Return: EXIT_DONE; else a sentence is printed. */
int cli_tracing_begin(struct cli *cli);
/* Send what waits, for two seconds or so at most. */
void cli_tracing_end(struct cli *cli);

/* This process' own place in the trace, from now on the parent of all that it asks for.
 *
 * Return: its span, to be ended before cli_tracing_end(); NULL: not recorded. */
struct span *cli_tracing_span(struct cli *cli, const char *name);
/* Give that to processes that are started next. */
void cli_tracing_environment(const struct cli *cli);

/* ---- output.c ----------------------------------------------------------------------------- */

/* "500ms", "90s", "5m", "1h30m", "2d"; a bare number is seconds.  Return: 0 or -EINVAL. */
int text_duration(const char *text, uint64_t *ret_ms);
/* The other way: "1h30m", "2.5s", "80ms". */
const char *text_of_duration(uint64_t ms, char out[32]);
int text_number(const char *text, uint64_t *ret_number);
/* "TERM", "SIGTERM" or "15".  Return: the number, or -EINVAL. */
int text_signal(const char *text);
/* "2026-11-24T06:20:01Z". */
const char *text_of_wall(uint64_t wall_ms, char out[32]);
/* Append bytes for people, as utf8_escape() does. */
void text_add(struct buf *out, struct bytes value);
/* A JSON string of bytes, escaped in the same way where they are no UTF-8. */
json_t *text_json(struct bytes value);

/* A table: columns as wide as their widest cell. */
struct table {
    unsigned n_columns;
    char **cells; /* Owned, row by row; the first row is the heading. */
    size_t n_cells;
};
void table_init(struct table *t, unsigned n_columns, const char *const *heading);
void table_add(struct table *t, struct bytes cell);
void table_addf(struct table *t, const char *format, ...) __attribute__((format(printf, 2, 3)));
void table_print(struct table *t);
void table_deinit(struct table *t);

/* Print and free.  Return: EXIT_DONE. */
int print_json(json_t *value);

/* Append as one line, for those who print one object after the other, and free. */
void json_add_line(json_t *value, struct buf *out);

/* ---- walk.c ----------------------------------------------------------------------------- */

/* Visit what stands below a prefix, in order, directory by directory.
 *
 * Return: as cli_query(); -EACCES: the first directory is closed to the caller. */
typedef void (*cli_node_fn)(void *arg, const Hf__Node *node);
int cli_walk(struct cli *cli, const char *prefix, cli_node_fn visit_node, void *arg);

/* ---- tools/cli/locks/lock_json.c ------------------------------------------------------------------------ */

/* What stands at a path: who holds it and waits for it, and the file, with its text if asked for. */
json_t *lock_json(const Hf__Node *node, bool with_text);

/* What happened, with the words of wire/event_line.h. */
json_t *event_json(const Hf__Event *event);

/* ---- tools/cli/locks/file_info.c ---------------------------------------------------------------------------- */

/* Is what stands there a small file that nobody holds or waits for? */
bool node_is_file(const Hf__Node *node);
/* @with_text: it was asked for. */
json_t *file_json(const Hf__File *file, bool with_text);
/* For people, with its text if that was asked for. */
void print_file(const Hf__File *file);
/* Those that `ls` found; a row is that of node->file. */
void file_table_init(struct table *t);
void file_table_add(struct table *t, const Hf__Node *node);

/* One sentence on stderr, "holdfast: " before it.  Return: `code`. */
int cli_fail(int code, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Print a message like cli_fail(), but drop it rather than block if standard error is full. */
void cli_report(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* From now on it is only kept, or printed again.  Return: what was said before; owned. */
char *cli_fail_quietly(bool on);

/* For --errors: unless print_json() has printed an answer, an object with what cli_fail() has said. */
void print_json_error(int code);

/* ---- The subcommands -------------------------------------------------------------------- */

int cli_status(struct cli *cli, int n, char **words);
int cli_doctor(struct cli *cli, int n, char **words);
int cli_cluster(struct cli *cli, int n, char **words);
int cli_cluster_create(struct cli *cli, int n, char **words);
int cli_cluster_invite(struct cli *cli, int n, char **words);
int cli_cluster_serve(struct cli *cli, int n, char **words);
int cli_cluster_join(struct cli *cli, int n, char **words);
int cli_cluster_take_over(struct cli *cli, int n, char **words);
int cli_ls(struct cli *cli, int n, char **words);
int cli_show(struct cli *cli, int n, char **words);
int cli_acquire(struct cli *cli, int n, char **words);
int cli_renew(struct cli *cli, int n, char **words);
int cli_release(struct cli *cli, int n, char **words);
int cli_break(struct cli *cli, int n, char **words);
int cli_events(struct cli *cli, int n, char **words);
int cli_top(struct cli *cli, int n, char **words);
int cli_run_command(struct cli *cli, int n, char **words);
int cli_cert(struct cli *cli, int n, char **words);
int cli_snapshot(struct cli *cli, int n, char **words);
int cli_member(struct cli *cli, int n, char **words);
int cli_member_check(struct cli *cli, int n, char **words);
int cli_leader(struct cli *cli, int n, char **words);
int cli_policy(struct cli *cli, int n, char **words);

#endif
