/* `holdfast cluster level`: shows the cluster's feature level, the version number that determines
 * which features it may use (raftstore/wire/level.h). --hold keeps the level from rising, and
 * --release lets it rise again.  Each node stores that setting separately. */
#include "raftstore/base/json_set.h"
#include "tools/cli/status/query_nodes.h"
#include "tools/cli/status/status.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

static bool knows_levels(const struct node_report *node)
{
    return node->status->level_newest > 0;
}

static json_t *level_json(const struct nodes_report *s)
{
    json_t *nodes = json_array();
    for (unsigned i = 0; i < s->n; i++) {
        const struct node_report *node = &s->nodes[i];
        json_t *o = json_pack("{s:I, s:b}", "id", (json_int_t)node->id, "answers",
                              (int)(node->status != NULL));
        if (node->status != NULL) {
            json_set(o, "version", text_json(bytes_str(node->status->version)));
            json_set_number(o, "level_newest", node->status->level_newest);
            json_set_bool(o, "level_held", node->status->level_held);
        }
        (void)json_array_append_new(nodes, o);
    }
    return json_pack("{s:I, s:I, s:I, s:o, s:o}", "level", (json_int_t)health_level(s),
                     "level_newest", (json_int_t)health_level_newest(s), "level_rises_ms",
                     (json_int_t)health_best_node(s)->status->level_rises_ms, "level_kept_by",
                     health_level_kept_by(s), "nodes", nodes);
}

static void print_level(const struct nodes_report *s)
{
    static const char *const heading[] = {"NODE", "VERSION", "KNOWS", "HOLDS"};
    struct table t;
    table_init(&t, 4, heading);
    for (unsigned i = 0; i < s->n; i++) {
        const struct node_report *node = &s->nodes[i];
        table_addf(&t, "%" PRIu64, node->id);
        table_add(&t, bytes_str(node->status != NULL ? node->status->version : "no response"));
        if (node->status != NULL)
            table_addf(&t, "%" PRIu32, node->status->level_newest);
        else
            table_add(&t, bytes_str(""));
        table_add(&t, bytes_str(node->status != NULL && node->status->level_held ? "yes" : ""));
    }
    table_print(&t);
    table_deinit(&t);
    health_print_level(s);
}

/* Print each node's response to --hold or --release.
 *
 * @ret_n_done: receives the number of nodes that applied the request.
 * Return: the first node that failed, or NULL. */
static const struct node_report *print_responses(const struct cli *cli,
                                                 const struct cli_status_options *opt,
                                                 const struct nodes_report *s,
                                                 unsigned *ret_n_done)
{
    const struct node_report *failed = NULL;
    FILE *out = cli->json ? stderr : stdout;
    *ret_n_done = 0;
    for (unsigned i = 0; i < s->n; i++) {
        const struct node_report *node = &s->nodes[i];
        if (node->status == NULL) {
            (void)fprintf(out, "node %" PRIu64 " (%s): %s\n", node->id, node->address, node->error);
        } else if (!knows_levels(node)) {
            (void)fprintf(out, "node %" PRIu64 ": runs %s, which does not support feature levels\n",
                          node->id, node->status->version);
            continue;
        } else if (node->admin_status != 0) {
            (void)fprintf(out, "node %" PRIu64 ": %s\n", node->id,
                          node->error[0] != '\0' ? node->error : strerror(-node->admin_status));
        } else {
            if (!cli->json)
                (void)printf("node %" PRIu64 ": %s\n", node->id,
                             opt->hold ? "keeps the feature level from rising"
                                       : "lets the feature level rise");
            node->status->level_held = opt->hold;
            ++*ret_n_done;
            continue;
        }
        if (failed == NULL)
            failed = node;
    }
    return failed;
}

/* Send --hold (keep the feature level from rising) or --release to all nodes.  --hold takes effect
 * if one node applies it; --release only if all do. */
static int set_hold(struct cli *cli, const struct cli_status_options *opt, struct nodes_report *s)
{
    const char *what = opt->hold ? "cluster level --hold" : "cluster level --release";
    unsigned n_done;
    query_nodes_admin(cli, s,
                      opt->hold ? HF__ADMIN__WHAT__LEVEL_HOLD : HF__ADMIN__WHAT__LEVEL_RELEASE,
                      knows_levels);
    const struct node_report *failed = print_responses(cli, opt, s, &n_done);
    if (failed == NULL && n_done == 0)
        return cli_fail(EXIT_REFUSED, "%s: no node supports feature levels: upgrade one first",
                        what);
    if (failed == NULL || (opt->hold && n_done > 0))
        return EXIT_DONE;
    if (failed->status == NULL || failed->admin_status == -ETIMEDOUT)
        return cli_fail(EXIT_UNAVAILABLE, "%s: node %" PRIu64 " does not respond%s", what,
                        failed->id, opt->hold ? "" : ", and may still hold the feature level");
    return cli_fail_status(cli, failed->admin_status, what, failed->error);
}

int cli_cluster(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    const struct cli_status_options *opt = &options->status;
    struct nodes_report *s;
    if (n != 1 || strcmp(words[0], "level") != 0)
        return cli_fail(EXIT_USAGE, "usage: holdfast cluster level [--hold | --release]");
    if (opt->hold && opt->release)
        return cli_fail(EXIT_USAGE, "--hold and --release are mutually exclusive");
    int code = query_nodes_all(cli, "cluster level", &s);
    if (code != EXIT_DONE)
        return code;
    if (opt->hold || opt->release)
        code = set_hold(cli, opt, s);
    else if (!cli->json)
        print_level(s);
    if (cli->json)
        (void)print_json(level_json(s));
    query_nodes_free(s);
    return code;
}
