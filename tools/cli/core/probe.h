/* Checks of addresses and files that may hang, each made in a child process with a timeout. */
#ifndef HOLDFAST_TOOLS_CLI_CORE_PROBE_H
#define HOLDFAST_TOOLS_CLI_CORE_PROBE_H

#include "tools/cli/core/cli.h"

#define PROBE_MS 2000

enum probe_result {
    PROBE_FINE,
    PROBE_NO_NAME, /* It does not resolve. */
    PROBE_REFUSED, /* The host is there; nothing listens. */
    PROBE_SILENT,  /* No answer within PROBE_MS. */
    PROBE_FAILED,  /* See `error`. */
};

/* Something that may take for ever, tried by a process of its own, which is left behind then. */
struct probe;

/* Is there somebody at HOST:PORT? */
struct probe *probe_address(const char *address);
/* Read a small file. */
struct probe *probe_file(const char *path);

/* Wait for it, until PROBE_MS after its start, and free it.
 *
 * @ret_text: owned: what the file has; may be NULL.  @ret_errno: of PROBE_FAILED; may be NULL. */
enum probe_result probe_finish(struct probe *p, char **ret_text, int *ret_errno);

#endif
