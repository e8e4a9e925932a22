/* `holdfast cert`: checks the arguments of its subcommands. */
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/cert/cert_revoke.h"
#include "tools/cli/setup/cert/revocations.h"
#include "tools/cli/setup/setup.h"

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

int cli_cert_verb(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    const struct cli_admin_options *opt = &options->admin;
    const char *verb = words[0];
    bool is_revoke = strcmp(verb, "revoke") == 0, is_rotate = strcmp(verb, "rotate") == 0;
    if (is_revoke && opt->unseen_ms > 0 && (n > 1 || opt->force))
        return cli_fail(EXIT_USAGE, "cert revoke --unseen takes no names and no --force");
    if (opt->dry_run && opt->unseen_ms == 0)
        return cli_fail(EXIT_USAGE, "cert revoke --dry-run needs --unseen");
    if (is_revoke && n == 1 && opt->unseen_ms == 0)
        return cli_fail(EXIT_USAGE, "cert revoke needs a name, such as client/ann or mount/web1");
    if (!is_revoke && n > 1)
        return cli_fail(EXIT_USAGE, "cert %s takes no arguments (for a CA directory, write ./%s)",
                        verb, verb);
    if (opt->watch && (opt->force || cli->json))
        return cli_fail(EXIT_USAGE, "cert renew --watch cannot be used with --force or --json");
    if (is_rotate)
        cli->tls_dir = NULL; /* Rotation always uses the node's certificate. */
    if (cli->tls_dir == NULL)
        RETURN_IF_FAILED(host_need_root("cert"));
    if (is_revoke) {
        RETURN_IF_FAILED(n == 1 ? cert_revoke_unseen(cli, opt)
                                : cert_revoke(cli, opt->force, n - 1, words + 1));
        if (!opt->dry_run)
            revocations_sync(NULL);
        return EXIT_DONE;
    }
    return is_rotate                   ? cert_rotate(cli, opt)
           : strcmp(verb, "list") == 0 ? cert_list(cli)
                                       : cert_renew(cli, opt);
}

int cli_cert_command(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    /* The first word is a verb or a CA directory.  `cert revok client/ann --tls DIR` must not create
     * a CA and succeed, because the user would believe that the certificate is revoked.  Without
     * --tls, `cert revoke` works only on a node, where check_new_ca() refuses a new CA. */
    bool is_unknown = n > 0 && strchr(words[0], '/') == NULL && access(words[0], F_OK) < 0;
    if (is_unknown && (n == 1 || cli->tls_dir != NULL))
        return cli_fail(EXIT_USAGE,
                        "cert has no subcommand '%s' (see holdfast cert --help); for a new CA "
                        "directory, write ./%s and the certificate names",
                        words[0], words[0]);
    if (n > 1 && !options->admin.force)
        RETURN_IF_FAILED(check_new_ca(words[0]));
    return cli_cert(cli, options, n, words);
}
