/* `holdfast cert`: creates a private CA and issues certificates for a cluster. */
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/cert/identities.h"
#include "tools/cli/setup/setup.h"

#include "tools/cli/setup/cert/ca.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#define RECORD_MS 4000
#define NAMES_MAX 16
#define EXAMPLE                                                                                    \
    "node/ID, mount/HOST, gateway/NAME or client/NAME, optionally followed by =DNS-NAME-OR-IP,..."

/* A parsed KIND/NAME[=DNS,IP,...] argument. */
struct cert_spec {
    struct identity identity;
    char *text; /* Owned buffer that `names` points into. */
    const char *names[NAMES_MAX + 1];
};

/* Records new certificates in the cluster of this host's node. */
struct cert_recorder {
    struct identities *registry; /* NULL if the certificates are issued offline. */
    uint64_t node_id;
    int status; /* Of the last request. */
};

static struct cert_recorder open_recorder(const struct cli *cli, const char *dir)
{
    struct cert_recorder r = {0};
    struct stat given, own;
    struct host_node node = {0};
    if (stat(dir, &given) == 0 && stat(HOST_CA_DIR, &own) == 0 && given.st_dev == own.st_dev &&
        given.st_ino == own.st_ino && host_read_node(&node) == 0) {
        r.registry = identities_open(node.tls, cli->cluster,
                                     cli->timeout_given ? cli->timeout_ms : RECORD_MS);
        r.node_id = node.id;
    }
    host_node_deinit(&node);
    return r;
}

/* Record the certificate in `dir`, or print a warning.  An unavailable cluster is tried once. */
static void record(struct cert_recorder *r, const struct cert_spec *spec, const char *dir)
{
    char *pem = cert_read(dir, "tls.crt");
    if (r->status == 0 || r->status == -EPERM)
        r->status = identities_record(r->registry, "issue", pem, r->node_id);
    free(pem);
    if (r->status == 0)
        return;
    (void)fprintf(stderr,
                  "holdfast: warning: cannot record %s in the cluster: %s.  %s %s away and issue "
                  "it again when the cluster is available\n",
                  spec->text, r->registry->error,
                  spec->identity.kind == IDENTITY_NODE
                      ? "Move"
                      : "The renewal service records it later, unless the name is revoked: in "
                        "that case, move",
                  dir);
}

static int parse(const char *word, struct cert_spec *ret)
{
    struct buf uri = BUF_INIT;
    unsigned n = 0;
    ret->text = xstrdup(word);
    char *equals = strchr(ret->text, '='), *rest = equals, *name;
    if (equals != NULL) {
        *equals = '\0';
        rest = equals + 1;
    }
    while (rest != NULL && (name = strsep(&rest, ",")) != NULL) {
        if (name[0] == '\0')
            continue;
        if (n == NAMES_MAX) {
            free(ret->text);
            return cli_fail(EXIT_USAGE, "'%s' has more than %u DNS names or IP addresses", word,
                            NAMES_MAX);
        }
        ret->names[n++] = name;
    }
    buf_printf(&uri, IDENTITY_SCHEME "%s", ret->text);
    int rv = identity_parse(buf_bytes(&uri), &ret->identity);
    buf_deinit(&uri);
    if (rv == 0)
        return EXIT_DONE;
    free(ret->text);
    return cli_fail(EXIT_USAGE, "invalid certificate name '%s': use " EXAMPLE, word);
}

/* Return the directory for a certificate, such as DIR/node-1.  The caller frees it. */
static char *directory_of(const char *dir, const struct identity *identity)
{
    struct buf path = BUF_INIT;
    buf_printf(&path, "%s/%s-%s", dir, identity_kind_name(identity->kind), identity->name);
    buf_add(&path, "", 1);
    return (char *)path.data;
}

static int issue(const struct cli *cli,
                 const struct cli_admin_options *opt,
                 const char *dir,
                 const char *word,
                 struct cert_recorder *recorder,
                 json_t *made)
{
    struct cert_spec cert_spec = {0};
    char *message = NULL;
    int code = parse(word, &cert_spec);
    if (code != EXIT_DONE)
        return code;
    char *out = directory_of(dir, &cert_spec.identity);
    unsigned days = opt->days != 0 ? opt->days : CA_DAYS_DEFAULT;
    int rv = ca_issue(dir, &cert_spec.identity, cert_spec.names, days, out, &message);
    if (rv < 0)
        code = cli_fail(rv == -EEXIST ? EXIT_REFUSED : EXIT_CANT_WRITE, "%s", message);
    else if (cli->json)
        (void)json_array_append_new(made, json_string(out));
    else
        (void)printf("made %s (ca.crt, tls.crt, tls.key)\n", out);
    if (rv >= 0 && recorder->registry != NULL)
        record(recorder, &cert_spec, out);
    free(message);
    free(out);
    free(cert_spec.text);
    return code;
}

int cli_cert(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    AUTO_FREE char *message = NULL;
    int code = EXIT_DONE;
    if (n < 2)
        return cli_fail(EXIT_USAGE, "cert needs a directory and certificate names: holdfast cert "
                                    "DIR node/1 node/2 node/3 mount/HOST client/ME");
    /* Validate all names before writing anything. */
    for (int i = 1; i < n; i++) {
        struct cert_spec cert_spec = {0};
        RETURN_IF_FAILED(parse(words[i], &cert_spec));
        free(cert_spec.text);
    }
    int rv = ca_create(words[0], CA_ROOT_DAYS, &message);
    if (rv < 0)
        return cli_fail(EXIT_CANT_WRITE, "%s", message);
    if (rv > 0 && !cli->json)
        (void)printf("made %s/ca.crt and %s/ca.key (keep the key away from the nodes)\n", words[0],
                     words[0]);
    json_t *made = json_array();
    struct cert_recorder recorder = open_recorder(cli, words[0]);
    for (int i = 1; i < n && code == EXIT_DONE; i++)
        code = issue(cli, &options->admin, words[0], words[i], &recorder, made);
    identities_close(recorder.registry);
    if (cli->json && code == EXIT_DONE)
        return print_json(made);
    json_decref(made);
    return code;
}
