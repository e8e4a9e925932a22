/* Parses the command line of mount.holdfast and applies its configuration file.  Parsing reads
 * environment variables but does no I/O. */
#ifndef HOLDFAST_FS_HOST_CONFIG_OPTIONS_H
#define HOLDFAST_FS_HOST_CONFIG_OPTIONS_H

#include "raftstore/auth/rate.h"
#include "raftstore/base/address.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"
#include "raftstore/options/config_file.h"
#include "raftstore/options/option_table.h"

#include <stdint.h>

/* Shortest default of `dircache=`.  It is just long enough for the kernel's permission check to reuse the
 * attributes from the preceding lookup.  Every path walk still queries the cluster, except for the
 * mount's root and working directories.  A value of 0 reduces acquire throughput by a third, and
 * larger values gain nothing measurable. */
#define OPTIONS_DIRCACHE_MS 10u
#define OPTIONS_DIRCACHE_ADAPTS                                                                    \
    UINT64_MAX /* The option is not given (fs/state/inode/dircache.h). */

#define OPTIONS_TTL_MS 30000u /* The default TTL of a lease that the mount does not renew. */

/* Whether to make the directory underneath the mount immutable (fs/host/sys/mount_point.h). */
enum guard_mode {
    GUARD_NONE,
    /* Make the directory immutable only if root owns it and no ancestor is world-writable. */
    GUARD_LASTING,
    GUARD_ALWAYS,   /* Always try to make the directory immutable, but mount even if that fails. */
    GUARD_REQUIRED, /* Refuse to mount unless the directory is immutable. */
};

/* An accepted mount option, as the user wrote it. */
struct mount_setting {
    char *name;
    char *value;          /* NULL: the option takes no value. */
    const char *argument; /* Static name of the argument, as in --help. */
};

struct options {
    char *source;    /* "local", "local:", or the addresses of the nodes. */
    char *dir;       /* Mount point as given. */
    bool is_local;   /* SOURCE is "local": the daemon runs its own embedded store. */
    bool foreground; /* -f given by a user: do not detach from the terminal. */
    bool fake;       /* -f given by mount(8): validate the arguments only. */
    bool check;      /* --check: validate the configuration and exit. */
    bool remount;    /* Change the kernel's flags of an existing mount. */
    bool background; /* `bg`: mount even if the cluster is unreachable. */
    enum guard_mode guard;
    bool make_dir;     /* Create DIR if it is missing. */
    bool help;         /* -h: print the usage, exit 0. */
    bool version;      /* -V: print the version, exit 0. */
    bool allow_other;  /* Other users may use the mount. */
    bool no_wait_dirs; /* Names that start with `.wait=` are ordinary names. */
    bool dirwatch;     /* inotify on directories also reports other mounts' changes. */
    bool files;        /* Every name is a lock file, and text is never a command. */
    /* `persist`: a created file stays until it is removed, even after its creator exits. Implies
     * `files`. */
    bool persist;
    bool take_over;    /* Take over a running mount at `dir`, and allow later takeovers. */
    bool is_inherited; /* See options_parse_inherited(). */
    /* `autorenew`: renew each lease while the process that created it, or an ancestor that
     * inherited the lease, is running. */
    bool keep;
    /* Decides who may renew or release a lease whose acquiring process the daemon could not
     * identify, for example in another PID namespace. True (`unseen=uid`): any process of the same
     * user. False (`unseen=token`): only a caller with the lease's descriptor or token. */
    bool unseen_by_uid;
    uint64_t ttl_ms; /* TTL of a lease acquired with O_EXCL. */
    /* The TTL that replaces OPTIONS_TTL_MS when the mount starts to renew a lease; 0: no change. */
    uint64_t kept_ttl_ms;
    uint64_t session_ttl_ms;
    uint64_t session_pace_ms; /* See client_config.session_pace_ms. */
    bool is_unprotected;      /* `noprotect`: the mount stops no job. */
    /* The mount stops jobs although neither `protect` nor `lost=` is given.  With these options,
     * version 1.0.0 stopped none, and its session has no grace period. */
    bool protects_by_default;
    uint64_t timeout_ms;    /* Timeout of a request to the cluster. */
    uint64_t dircache_ms;   /* How long the kernel may cache a directory's attributes. */
    int lost_signal;        /* Signal for a process that loses a lock; 0: none. */
    bool lost_only_renewed; /* `lost_scope=renewed`. */
    uint64_t grace_ms;      /* Delay from the loss of a lock to SIGKILL; 0 with `noprotect`. */
    uint64_t history_age_ms, history_mib; /* Limits of the history for SOURCE `local`. */
    char *data;          /* Data directory for SOURCE `local`; NULL: the default. */
    char *host;          /* Host name that the mount reports; NULL: this machine's name. */
    char *tls;           /* Certificate directory; NULL: connect in plaintext. */
    char *log;           /* Log file of a background daemon; NULL: the default. */
    struct address http; /* Address of the metrics and health endpoint; empty host: none. */
    char *otlp;          /* URL of an OTLP trace collector, or NULL. */
    char *otlp_headers;  /* File of HTTP headers for the collector, or NULL. */
    double trace_ratio;  /* Fraction of requests to trace; OTLP_RATIO_NONE if unset. */
    bool http_insecure;  /* Allow `http` on a non-loopback address. */
    enum log_level log_level;
    struct buf fuse; /* Comma-separated mount flags for the kernel (ro, noexec, ...). */
    /* Limit on lock requests per uid; a rate of 0 means unlimited. */
    struct rate_limit rate;
    /* For --check: the last occurrence of each option that has an effect, in the order read. */
    struct mount_setting *settings;
    unsigned n_settings, n_settings_alloc;
};

/* Return the file named by --config or -o config= (malloc()ed), or NULL if there is none. */
char *options_config(int argc, char **argv);

/* Parse the options.  The command line overrides the configuration file.
 *
 * @is_root: the default of allow_other.
 * @by_mount: the caller is mount(8).  This changes the meaning of -f and the default of
 * `background`.
 * @config: the configuration file, or NULL.  A file selects the same defaults as mount(8).
 * @ret_message: the errors, one per line; malloc()ed.
 * Return: 0, after which the caller must call options_deinit(); or -EINVAL.  With --check the
 * result is always 0, and *ret_message holds any errors. */
int options_parse(int argc,
                  char **argv,
                  bool is_root,
                  bool by_mount,
                  const struct config_file *config,
                  struct options *ret,
                  char **ret_message);

/* Like options_parse(), for a running mount that this program inherits in a live upgrade or a
 * restart.  Version 1.0.0 may have started it with an option that was removed, such as `keep` or
 * `lost=freeze`.  Its replacement applies here, with a warning, because an error after a restart
 * would end the mount and its locks. */
int options_parse_inherited(int argc,
                            char **argv,
                            bool is_root,
                            bool by_mount,
                            const struct config_file *config,
                            struct options *ret,
                            char **ret_message);

void options_deinit(struct options *o);

/* Return the default data directory for SOURCE `local` (malloc()ed), or NULL if the user has no
 * home directory. */
char *options_data_default(bool is_root, const char *xdg_state_home, const char *home);

/* Print the text of --help to standard output. */
void options_print_help(void);

#endif
