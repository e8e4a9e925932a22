/* The version shared by all Holdfast programs: "0.3.0", or "0.3.0+g1a2b3c4" from a git checkout,
 * with "-dirty" appended if files were modified.
 *
 * It is a function so that a new commit recompiles only one file. */
#ifndef HOLDFAST_BASE_VERSION_H
#define HOLDFAST_BASE_VERSION_H

const char *version_text(void);

/* version_agent() formats a user agent such as "holdfastd/0.3.0" and returns `out`. */
#define VERSION_AGENT_BYTES 96
const char *version_agent(const char *program, char out[VERSION_AGENT_BYTES]);

#endif
