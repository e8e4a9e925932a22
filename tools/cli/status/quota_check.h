/* Finds the quotas that are nearly used up, for `holdfast status --check`. */
#ifndef HOLDFAST_TOOLS_CLI_STATUS_QUOTA_CHECK_H
#define HOLDFAST_TOOLS_CLI_STATUS_QUOTA_CHECK_H

#include "tools/cli/core/cli.h"

/* Add a problem to the result of health_problems() for each user's quota, and each limit for all
 * users, of which 80% is used.  @counts: may be NULL. */
void quota_check(json_t *problems, const Hf__Counts *counts);

#endif
