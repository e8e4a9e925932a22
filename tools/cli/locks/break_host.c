/* `holdfast break --host HOST`: breaks every hold of a dead host.
 *
 * Each hold is broken by its fencing token, in a request of its own.  A hold that is granted after
 * the list was shown is therefore safe, and the nodes authorize and audit every break. */
#include "tools/cli/locks/locks.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

struct host_holds {
    struct bytes host;
    json_t *list;     /* For each hold: "path", "token" and "owner", as printed by --json. */
    struct buf paths; /* The raw path of each hold, NUL-terminated. */
    struct table table;
    bool has_session;   /* The host has an unexpired session. */
    uint64_t n_omitted; /* Holds of any host that the cluster did not list. */
    size_t n_http;      /* Holds that were acquired through a gateway on the host. */
};

static void reset_timeout(struct cli *cli)
{
    cli->end_mono_ns = clock_mono_ns(clock_system()) + cli->timeout_ms * NS_PER_MS;
}

static void add_holds(void *arg, const Hf__Node *node)
{
    struct host_holds *all = arg;
    if (node->holds_total > node->n_holds)
        all->n_omitted += node->holds_total - node->n_holds;
    for (size_t i = 0; i < node->n_holds; i++) {
        const Hf__Hold *h = node->holds[i];
        char since[32];
        struct wire_origin origin = wire_hold_origin(h);
        if (!bytes_equal(origin.host, all->host))
            continue;
        if (origin.is_gateway) {
            all->n_http++;
            continue;
        }
        all->has_session |= h->session_bound && !h->lapsed;
        buf_add(&all->paths, node->path.data, node->path.len);
        buf_add(&all->paths, "", 1);
        (void)json_array_append_new(all->list, json_pack("{s:o, s:I, s:o}", "path",
                                                         text_json(pack_bytes(node->path)), "token",
                                                         (json_int_t)WIRE_SHOWN_TOKEN(h), "owner",
                                                         text_json(pack_bytes(h->owner))));
        table_add(&all->table, pack_bytes(node->path));
        table_addf(&all->table, "%llu", (unsigned long long)WIRE_SHOWN_TOKEN(h));
        table_add(&all->table, bytes_str(text_of_wall(h->since_wall_ms, since)));
        table_add(&all->table, pack_bytes(h->owner));
    }
}

static int confirm(const struct host_holds *all, const char *host)
{
    char answer[16] = "";
    size_t n = json_array_size(all->list);
    (void)fflush(stdout);
    if (all->has_session)
        (void)fprintf(stderr, "%s has an open session, so it may still be running.\n", host);
    (void)fprintf(stderr,
                  "A broken lock is free at once, even if its holder still runs.\n"
                  "To break %zu hold%s of %s, type 'yes': ",
                  n, n == 1 ? "" : "s", host);
    if (fgets(answer, sizeof answer, stdin) == NULL)
        (void)fprintf(stderr, "\n");
    answer[strcspn(answer, "\r\n")] = '\0';
    if (strcmp(answer, "yes") == 0)
        return EXIT_DONE;
    return cli_fail(EXIT_REFUSED, "break: not confirmed, so nothing was broken.  In a script, "
                                  "confirm with --yes");
}

/* Break one hold.  A hold that has ended since it was listed is not an error. */
static int break_hold(struct cli *cli, const char *path, uint64_t token)
{
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData bytes = pack_binary(bytes_str(path));
    struct cli_result r;
    command.op = LOCK_OP_BREAK;
    cli_set_names(&command, "");
    command.token = token;
    command.paths = &bytes;
    command.n_paths = 1;
    reset_timeout(cli);
    cli_command(cli, &command, &r);
    if (r.status == -EPERM)
        return cli_fail(EXIT_NOT_ALLOWED, "break: not authorized: %s", r.text);
    if (r.status != 0)
        return cli_fail_status(cli, r.status, "break", "");
    if (r.code == LOCK_OK || r.code == LOCK_NOT_HELD || r.code == LOCK_NOT_OWNER)
        return EXIT_DONE;
    return cli_fail_code(&r, "break", path);
}

static int break_all(struct cli *cli, const struct host_holds *all)
{
    const char *path = (const char *)all->paths.data;
    size_t n = json_array_size(all->list);
    for (size_t i = 0; i < n; i++, path += strlen(path) + 1) {
        const json_t *token = json_object_get(json_array_get(all->list, i), "token");
        int code = break_hold(cli, path, (uint64_t)json_integer_value(token));
        if (code != EXIT_DONE)
            return cli_fail(code, "break: stopped after %zu of %zu holds; retry to break the rest",
                            i, n);
    }
    return EXIT_DONE;
}

static int
list_and_break(struct cli *cli, const struct cli_lock_options *opt, struct host_holds *all)
{
    int status = cli_walk(cli, "", add_holds, all);
    if (status != 0)
        return cli_fail_status(cli, status, "break", NULL);
    if (all->n_omitted > 0)
        (void)cli_fail(0,
                       "break: %llu holds were not examined, because the cluster lists only the "
                       "first 1024 holds of a lock",
                       (unsigned long long)all->n_omitted);
    if (all->n_http > 0)
        (void)cli_fail(0,
                       "break: skipping %zu hold%s via the gateway on '%s', because HTTP clients "
                       "may run on other hosts; use 'holdfast break PATH --token TOKEN'",
                       all->n_http, all->n_http == 1 ? "" : "s", opt->host);
    if (json_array_size(all->list) == 0)
        return cli_fail(EXIT_NOTHING,
                        "break: the host '%s' holds no lock; 'holdfast ls' shows the host names",
                        opt->host);
    if (!cli->json)
        table_print(&all->table);
    if (!opt->yes)
        RETURN_IF_FAILED(confirm(all, opt->host));
    RETURN_IF_FAILED(break_all(cli, all));
    if (cli->json)
        return print_json(json_pack("{s:O}", "holds", all->list));
    return EXIT_DONE;
}

int cli_break_host(struct cli *cli, const struct cli_lock_options *opt)
{
    static const char *const heading[] = {"PATH", "TOKEN", "SINCE", "OWNER"};
    if (opt->host[0] == '\0')
        return cli_fail(EXIT_USAGE, "break: --host needs a host name");
    if (cli->json && !opt->yes)
        return cli_fail(EXIT_USAGE,
                        "break: --host with --json cannot ask first, so it needs --yes");
    int code = cli_connect(cli, true);
    if (code != EXIT_DONE)
        return code;
    struct host_holds all = {.host = bytes_str(opt->host), .list = json_array(), .paths = BUF_INIT};
    table_init(&all.table, 4, heading);
    code = list_and_break(cli, opt, &all);
    table_deinit(&all.table);
    buf_deinit(&all.paths);
    json_decref(all.list);
    return code;
}
