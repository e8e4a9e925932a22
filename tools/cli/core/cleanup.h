/* Early returns, and local variables that are freed when they go out of scope.
 *
 * Such a variable needs an initializer.  Jansson has json_auto_t for its values. */
#ifndef HOLDFAST_TOOLS_CLI_CORE_CLEANUP_H
#define HOLDFAST_TOOLS_CLI_CORE_CLEANUP_H

#include "raftstore/base/buf.h"

#include <stdlib.h>

/* Evaluate an exit code, and return it from the calling function unless it is EXIT_DONE. */
#define RETURN_IF_FAILED(expression)                                                               \
    do {                                                                                           \
        int exit_code_ = (expression);                                                             \
        if (exit_code_ != EXIT_DONE)                                                               \
            return exit_code_;                                                                     \
    } while (0)

static inline void free_variable(void *address)
{
    free(*(void **)address);
}

/* `deinit` receives the address of the variable. */
#define AUTO(deinit) [[gnu::cleanup(deinit)]]
#define AUTO_BUF     AUTO(buf_deinit)
#define AUTO_FREE    AUTO(free_variable)

#endif
