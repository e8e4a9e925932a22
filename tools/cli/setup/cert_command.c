/* `holdfast cert`: chooses between its verbs and issuing certificates from a CA directory. */
#include "tools/cli/setup/cert.h"
#include "tools/cli/setup/cert_revoke.h"

#include <stdlib.h>
#include <unistd.h>

/* Refuse to create a CA on a host of a cluster, which would reject that CA's certificates. */
static int check_new_ca(const char *dir)
{
    const char *dirs[CERT_DIRS_MAX];
    char *path = xasprintf("%s/ca.crt", dir);
    bool exists = access(path, F_OK) == 0;
    free(path);
    /* Users other than root cannot search the certificate directories. */
    if (exists || (cert_dirs(&(struct cli){0}, dirs) == 0 && access(HOST_MOUNT_TLS, F_OK) < 0))
        return EXIT_DONE;
    return cli_fail(EXIT_REFUSED,
                    "cannot issue certificates: %s has no CA, and this host's cluster would not "
                    "trust a new one.  Use the cluster's CA directory (" HOST_CA_DIR
                    " on a node), or --force to create a CA for another cluster",
                    dir);
}

static int run_verb(struct cli *cli, const struct cli_admin_options *opt, int n, const char *verb)
{
    bool is_renew = strcmp(verb, "renew") == 0, is_list = strcmp(verb, "list") == 0;
    if (n > 1)
        return cli_fail(EXIT_USAGE, "cert %s takes no arguments (for a CA directory, write ./%s)",
                        verb, verb);
    if (opt->days != 0 || (opt->watch && (!is_renew || opt->force || cli->json)) ||
        (opt->force && is_list))
        return cli_fail(EXIT_USAGE, "usage: holdfast cert renew [--watch|--force], holdfast cert "
                                    "list, or holdfast cert rotate [--force]");
    if (!is_renew && !is_list)
        cli->tls_dir = NULL; /* Rotation always uses the node's certificate. */
    int code = cli->tls_dir == NULL ? host_need_root("cert") : EXIT_DONE;
    if (code != EXIT_DONE)
        return code;
    return is_renew  ? cert_renew(cli, opt)
           : is_list ? cert_list(cli)
                     : cert_rotate(cli, opt->force);
}

int cli_cert_command(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    static const char *const verbs[] = {"renew", "list", "rotate"};
    for (unsigned i = 0; n > 0 && i < sizeof verbs / sizeof verbs[0]; i++)
        if (strcmp(words[0], verbs[i]) == 0)
            return run_verb(cli, &options->admin, n, words[0]);
    if (n > 1 && strcmp(words[0], "revoke") == 0)
        return cert_revoke(cli, options->admin.force, n - 1, words + 1);
    if (options->admin.watch)
        return cli_fail(EXIT_USAGE, "--watch applies only to 'holdfast cert renew'");
    int code = n < 2 || options->admin.force ? EXIT_DONE : check_new_ca(words[0]);
    return code == EXIT_DONE ? cli_cert(cli, options, n, words) : code;
}
