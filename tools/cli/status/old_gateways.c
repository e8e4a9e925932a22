#include "tools/cli/status/old_gateways.h"

#include <stdio.h>

void old_gateways_warn(struct cli *cli, const struct client *connected)
{
    struct client_info info = client_info(connected);
    json_auto_t *problems = json_array();
    struct nodes_report *s = query_nodes_from(cli, info.address);
    health_check_gateways(s, problems);
    query_nodes_free(s);
    for (size_t i = 0; i < json_array_size(problems); i++)
        (void)fprintf(stderr, "holdfast: warning: %s\n",
                      json_string_value(json_object_get(json_array_get(problems, i), "text")));
}
