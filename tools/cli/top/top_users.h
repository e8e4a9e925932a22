/* Formats the top users that nodes report, for `holdfast top` and `holdfast status`. */
#ifndef HOLDFAST_TOOLS_CLI_TOP_TOP_USERS_H
#define HOLDFAST_TOOLS_CLI_TOP_TOP_USERS_H

#include "raftstore/telemetry/user_counts.h"
#include "tools/cli/core/cli.h"

/* Add the top users of a node to `sum`.  @status: NULL if the node has not responded. */
void top_users_add(struct user_counts *sum, const Hf__Status *status);

/* Append a line such as "most requests in the last minute: 900 by web1:1000", with
 * escaped names and without a newline.  Appends nothing if the measure has no top user. */
void top_users_line(const struct top_users *top, enum user_measure measure, struct buf *out);

/* Return an object that has an array of {"user": NAME, "used": N} for each measure. */
json_t *top_users_json(const struct top_users *top);

#endif
