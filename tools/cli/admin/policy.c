/* `holdfast policy check`: evaluates a policy file offline and explains the decision. */
#include "tools/cli/admin/admin.h"

#include "raftstore/auth/policy.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* Return the decision as JSON.  Text from the file or command line is escaped if it is invalid
 * UTF-8. */
static json_t *json_of(const struct cli_admin_options *opt,
                       char **words,
                       bool allowed,
                       struct bytes why,
                       const struct policy *policy)
{
    json_t *warnings = json_array();
    for (size_t i = 0; i < policy_n_warnings(policy); i++)
        json_array_append_new(warnings, text_json(bytes_str(policy_warning(policy, i))));
    json_t *roles = json_array();
    for (unsigned i = 0; i < opt->n_roles; i++)
        json_array_append_new(roles, text_json(bytes_str(opt->roles[i])));
    return json_pack("{s:b, s:o, s:o, s:o, s:s, s:o, s:o, s:o}", "allowed", allowed, "why",
                     text_json(why), opt->certificate ? "certificate" : "subject",
                     text_json(bytes_str(words[1])), "roles", roles, "verb", words[2], "path",
                     text_json(bytes_str(words[3])), "file", text_json(bytes_str(words[0])),
                     "warnings", warnings);
}

/* Return the lock name that the cluster authorizes for PATH.  The caller frees it.
 * Return: NULL after printing an error if the mount does not respond. */
static char *lock_name_of(const struct cli *cli, enum policy_verb verb, const char *path)
{
    if (verb == POLICY_ADMIN) /* The nodes check this verb only on the root. */
        return xstrdup("/");
    size_t size = policy_mount_point_size(path);
    if (size == 0)
        return xstrdup(path);
    char *mount_point = xasprintf("%.*s", (int)size, path);
    char *name = cli_name_below(mount_point, path + size + strspn(path + size, "/"), NULL);
    if (name == NULL) {
        (void)cli_fail_mount(mount_point);
        free(mount_point);
        return NULL;
    }
    (void)cli_without_slash(name);
    if (!cli->json)
        (void)fprintf(stderr, "holdfast: %s is a mount point, so the lock name is '%s'\n",
                      mount_point, name[0] != '\0' ? name : "/");
    free(mount_point);
    return name;
}

static int check(struct cli *cli, const struct cli_admin_options *opt, char **words)
{
    struct policy *policy = NULL;
    char *message = NULL;
    enum policy_verb verb;
    if (policy_verb_parse(words[2], &verb) < 0)
        return cli_fail(EXIT_USAGE, "invalid verb '%s': expected read, acquire, break or admin",
                        words[2]);
    if (opt->certificate && !policy_certificate_valid(words[1]))
        return cli_fail(EXIT_USAGE,
                        "invalid certificate name '%s': expected KIND/NAME, such as mount/web1, "
                        "with node, mount, gateway or client as the kind",
                        words[1]);
    int result = policy_load(words[0], &policy, &message);
    if (result < 0) {
        int code = result == -EINVAL ? EXIT_BAD_DATA : EXIT_NOTHING;
        (void)cli_fail(code, "%s: %s", words[0], message);
        free(message);
        return code;
    }
    struct policy_subject subject = {
        .kind = opt->certificate ? POLICY_CERTIFICATE : POLICY_TOKEN,
        .name = words[1],
        .roles = opt->roles,
        .n_roles = opt->n_roles,
    };
    struct buf why = BUF_INIT;
    char *name = lock_name_of(cli, verb, words[3]);
    if (name == NULL) {
        policy_free(policy);
        return EXIT_UNAVAILABLE;
    }
    bool allowed = policy_allows(policy, &subject, verb, bytes_str(name), &why);
    free(name);
    if (cli->json)
        (void)print_json(json_of(opt, words, allowed, buf_bytes(&why), policy));
    else
        (void)printf("%.*s\n", (int)why.size, (const char *)why.data);
    for (size_t i = 0; i < policy_n_warnings(policy) && !cli->json; i++)
        (void)fprintf(stderr, "holdfast: warning: %s: %s\n", words[0], policy_warning(policy, i));
    buf_deinit(&why);
    policy_free(policy);
    return allowed ? EXIT_DONE : EXIT_REFUSED;
}

int cli_policy(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    if (n != 5 || strcmp(words[0], "check") != 0)
        return cli_fail(EXIT_USAGE, "usage: holdfast policy check FILE SUBJECT VERB PATH");
    return check(cli, &options->admin, words + 1);
}
