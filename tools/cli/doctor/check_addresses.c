/* Address checks of `holdfast doctor`: mounts, the gateway and commands must find the cluster when
 * they start.  A running client discovers new nodes, so an outdated list goes unnoticed until then. */
#include "tools/cli/doctor/doctor.h"
#include "tools/cli/setup/cert/cert.h"

#include <stdlib.h>

void doctor_add_start(struct doctor *d,
                      const char *word,
                      char *subject,
                      const char *file,
                      const char *source,
                      const char *tls)
{
    /* The known members make up for replaced nodes, but not for a list that was always too short. */
    struct known_members known = known_members_read(tls);
    bool is_short = strchr(source, ',') == NULL && !address_list_has(known.former, source);
    char *tried = is_short ? xstrdup(source) : known_members_extend(tls, source);
    known_members_deinit(&known);
    (void)json_array_append_new(d->starts,
                                json_pack("{s:s, s:s, s:s?, s:s, s:s}", "finding", word, "subject",
                                          subject, "file", file, "source", source, "tried", tried));
    free(tried);
    free(subject);
}

/* Return the number of members that a client finds at `address`.  A reachable address that matches
 * no member may be an alias for all nodes, so it counts as all, unless a removed node responds. */
static unsigned
count_members_at(struct doctor *d, const struct nodes_report *s, const char *address)
{
    for (unsigned i = 0; i < s->n; i++)
        if (strcasecmp(s->nodes[i].address, address) == 0)
            return 1;
    if (strncmp(address, "unix:", 5) == 0)
        return s->n;
    if (probe_finish(probe_address(address), NULL, NULL) != PROBE_FINE)
        return 0;
    struct nodes_report *there = query_nodes_at(d->cli, address);
    const struct node_report *node = &there->nodes[0], *top = health_best_node(s);
    bool is_removed =
        node->status != NULL && health_member(top, node->id) == NULL &&
        health_metric(node->status, "cluster_id") == health_metric(top->status, "cluster_id");
    query_nodes_free(there);
    return is_removed ? 0 : s->n;
}

/* Return true if a list without any member can be assumed to be meant for this cluster: the user
 * named no cluster or mount, and the host has no other list of that type. */
static bool is_for_this_cluster(const struct doctor *d, const json_t *start)
{
    unsigned n = 0;
    for (size_t i = 0; i < json_array_size(d->starts); i++)
        n += strcmp(cert_string(json_array_get(d->starts, i), "finding"),
                    cert_string(start, "finding")) == 0;
    return !d->is_named && n == 1;
}

/* Return what is wrong with a list of addresses, or NULL.  The caller frees it. */
static char *find_problem(struct doctor *d, const struct nodes_report *s, const json_t *start)
{
    const char *subject = cert_string(start, "subject"), *source = cert_string(start, "source");
    char *list = xstrdup(cert_string(start, "tried")), *rest = list, *address, *stale = NULL,
         *text = NULL;
    bool is_saved = cert_string(start, "file")[0] != '\0';
    unsigned n = 0;
    while ((address = strsep(&rest, ",")) != NULL) {
        unsigned found = count_members_at(d, s, address);
        n += found;
        stale = found == 0 ? address : stale;
    }
    if (is_saved && n == 0)
        text = is_for_this_cluster(d, start) ? xasprintf("%s will not find the cluster when it "
                                                         "starts again: no node is at %s any more",
                                                         subject, source)
                                             : NULL;
    else if (is_saved && n == 1 && s->n_voters >= 3) /* A smaller cluster survives no failure. */
        text =
            xasprintf("%s depends on one node when it starts: its options list only that node (%s)",
                      subject, source);
    else if (stale != NULL && n < s->n)
        text = xasprintf("%s has an outdated list of nodes: no member is at %s", subject, stale);
    free(list);
    return text;
}

/* Return a command that replaces the address list `old` in a file.  The caller frees it. */
static char *replace_command(const char *file, const char *old, const char *new)
{
    struct buf script = BUF_INIT;
    buf_printf(&script, "s/(^|[[:space:]=\"])");
    for (; *old != '\0'; old++)
        buf_printf(&script, "%s%c", strchr("./[", *old) != NULL ? "\\" : "", *old);
    /* In a mount's file, a comma and another option may follow the list. */
    const char *comma = strstr(file, "/mounts/") != NULL ? "," : "";
    buf_printf(&script, "([[:space:]\"%s]|$)/\\1%s\\2/", comma, new);
    buf_add(&script, "", 1);
    char *quoted = advice_quote((char *)script.data), *path = advice_quote(file);
    char *command = xasprintf("sed -i -E %s %s", quoted, path);
    free(path);
    free(quoted);
    buf_deinit(&script);
    return command;
}

void doctor_next_start(struct doctor *d, const struct nodes_report *s)
{
    struct buf all = BUF_INIT;
    for (unsigned k = 0; k < s->n; k++)
        buf_printf(&all, "%s%s", k > 0 ? "," : "", s->nodes[k].address);
    buf_add(&all, "", 1);
    char *nodes = (char *)all.data, *quoted = advice_quote(nodes);
    char *edit = xasprintf("list the nodes %s (no restart is needed)", nodes);
    for (size_t i = 0; i < json_array_size(d->starts); i++) {
        const json_t *start = json_array_get(d->starts, i);
        const char *file = cert_string(start, "file");
        char *text = find_problem(d, s, start);
        if (text != NULL)
            doctor_report(
                d, cert_string(start, "finding"), text,
                file[0] != '\0'
                    ? doctor_remedy(edit,
                                    replace_command(file, cert_string(start, "source"), nodes))
                    : doctor_remedy(
                          "pass the current nodes to --cluster, or omit that option and run",
                          xasprintf("export HOLDFAST_CLUSTER=%s", quoted)));
    }
    free(edit);
    free(quoted);
    buf_deinit(&all);
}
