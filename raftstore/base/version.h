/* Which version this program is: one for all programs of the project.  "0.3.0"; built from a git
 * checkout with its commit: "0.3.0+g1a2b3c4", and "-dirty" behind that if files were changed.
 *
 * It is a function, not a macro: a new commit compiles one file. */
#ifndef HOLDFAST_BASE_VERSION_H
#define HOLDFAST_BASE_VERSION_H

const char *version_text(void);

/* As a program calls itself to others: "holdfastd/0.3.0".  Return: `out`. */
#define VERSION_AGENT_BYTES 96
const char *version_agent(const char *program, char out[VERSION_AGENT_BYTES]);

#endif
