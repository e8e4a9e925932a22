/* The command line of mount.holdfast, and the configuration file that it may name.  Parsing them is pure, but for
 * the environment. */
#ifndef HOLDFAST_FS_CONFIG_OPTIONS_H
#define HOLDFAST_FS_CONFIG_OPTIONS_H

#include "raftstore/auth/rate.h"
#include "raftstore/base/address.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/config_file.h"
#include "raftstore/base/log.h"

#include <stdbool.h>
#include <stdint.h>

/* Just long enough that what a path walk looked up is not asked for again by the check that
 * follows: each walk asks the cluster all the same, but for the mount's root and working
 * directories.  0 would cost a third of all acquires a second, more than this gains nothing
 * measurable. */
#define OPTIONS_DIRCACHE_MS 10u

/* What becomes of the bare directory below the mount. */
enum guard_mode {
    GUARD_NONE,
    GUARD_LASTING,  /* Immutable, if it is one that stays: fs/sys/mount_point.h. */
    GUARD_ALWAYS,   /* Immutable. */
    GUARD_REQUIRED, /* The same, or there is no mount. */
};

struct options {
    char *source;    /* "local", "local:" or addresses. */
    char *dir;       /* Mount point as given. */
    bool is_local;   /* SOURCE is "local". */
    bool foreground; /* -f by hand. */
    bool fake;       /* -f of mount(8): check the arguments, and mount nothing. */
    bool check;      /* Judge them, mount nothing, and end. */
    bool remount;    /* Change what the kernel was told of the mount that is there. */
    bool background; /* Mount also while the cluster is away. */
    enum guard_mode guard;
    bool make_dir;      /* DIR is made if it is missing. */
    bool help;          /* -h: print the usage, exit 0. */
    bool version;       /* -V. */
    bool allow_other;   /* Other users may use the mount. */
    bool dirwatch;      /* inotify on directories hears of other mounts. */
    bool files;         /* For programs that know only files. */
    bool persist;       /* Names stay until they are removed; implies `files`. */
    bool release_async; /* unlink answers when the release is on its way. */
    bool take_over;     /* Go on with a living mount at `dir`, and let others do so. */
    bool keep;          /* Each lease is renewed as long as its maker or an heir lives. */
    bool unseen_by_uid; /* Users may act on what a process of theirs took that we can't see. */
    uint64_t ttl_ms;    /* Lease of an O_EXCL acquire. */
    uint64_t session_ttl_ms;
    uint64_t timeout_ms;  /* Longest wait for the cluster. */
    uint64_t dircache_ms; /* How long the kernel may keep a directory's attributes. */
    int lost_signal;      /* To the process whose hold was lost; 0 = none. */
    bool lost_freeze;     /* Stop it instead, and go on if nothing was lost after all. */
    uint64_t grace_ms;    /* From the loss of a hold to SIGKILL; 0 = no SIGKILL. */
    char *data;           /* `local`: data directory; NULL = default. */
    char *host;           /* Host that the mount speaks for; NULL = this machine's name. */
    char *tls;            /* Directory of certificates; NULL = the cluster speaks in the clear. */
    char *log;            /* Log file in the background; NULL = default. */
    struct address http;  /* Where to serve metrics and health; host "" = nowhere. */
    char *otlp;           /* URL of a collector of spans; NULL = none. */
    char *otlp_headers;   /* File of headers for it; NULL = none. */
    double trace_ratio; /* Share of what the mount asks for that is recorded; OTLP_RATIO_NONE = not
                             said. */
    bool http_insecure; /* There beyond loopback, too. */
    enum log_level log_level;
    struct buf fuse; /* Comma list of what the kernel's mount is told (ro, noexec, ...). */
    /* Requests for locks, per uid; number 0 = no limit. */
    struct rate_limit rate;
};

/* The file that a command line names with --config or config=, to be freed; NULL: none. */
char *options_config(int argc, char **argv);

/* Parse.  What the command line says wins over the file.
 *
 * @is_root: the default of allow_other.
 * @by_mount: mount(8) calls (mount_helper.h): what -f means, and the defaults of `background` and `guard`.
 * @config: what was read from that file, which describes a lasting mount: the same defaults; NULL = none.
 * @ret_message: on failure what is wrong, a line for each; malloc()ed.
 * Return: 0; -EINVAL.  On 0, options_deinit() frees.  With --check it is 0 always, and *ret_message tells. */
int options_parse(int argc,
                  char **argv,
                  bool is_root,
                  bool by_mount,
                  const struct config_file *config,
                  struct options *ret,
                  char **ret_message);
void options_deinit(struct options *o);

/* The default data directory of `local`, malloc()ed; NULL when there is no home. */
char *options_data_default(bool is_root, const char *xdg_state_home, const char *home);

/* The text of --help, on standard output. */
void options_print_help(void);

#endif
