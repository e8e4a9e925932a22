#include "tools/cli/setup/cert/cert_import.h"

#include "tools/cli/setup/cert/identities.h"
#include "tools/cli/setup/cert/revocations.h"

#include <errno.h>
#include <glob.h>
#include <stdlib.h>
#include <unistd.h>

#define REQUEST_MS 3000

struct cert_import {
    struct identities *registry;
    json_t *rows; /* Maps "KIND/NAME KEY" to the registry's record. */
    char *trust;
    uint64_t node_id;
};

static struct identities *open_registry(const struct cert_client *client)
{
    struct buf list = BUF_INIT;
    const char *address;
    json_t *value;
    json_object_foreach(client->nodes, address, value) {
        if (json_object_get(client->unreachable, address) == NULL)
            buf_printf(&list, "%s%s", list.size > 0 ? "," : "", address);
    }
    buf_add(&list, "", 1);
    struct identities *registry =
        identities_open(client->dir, (const char *)list.data,
                        client->cli->timeout_given ? client->cli->timeout_ms : REQUEST_MS);
    buf_deinit(&list);
    return registry;
}

static int read_rows(struct cert_import *m)
{
    json_t *list = NULL;
    int rv = identities_list(m->registry, NULL, &list);
    for (size_t i = 0; i < json_array_size(list); i++) {
        json_t *row = json_array_get(list, i);
        char *id = xasprintf("%s %s", cert_string(row, "name"), cert_string(row, "key"));
        (void)json_object_set(m->rows, id, row);
        free(id);
    }
    if (rv == 0)
        revocations_reconcile(m->registry, list);
    json_decref(list);
    return rv;
}

static const json_t *
find_row(const struct cert_import *m, const struct identity *identity, const char *key)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    char *id = xasprintf("%s %s", identity_name(identity, uri), key);
    const json_t *row = json_object_get(m->rows, id);
    free(id);
    return row;
}

/* Return true if importing a certificate changes the registry.  The leader records the nodes. */
static bool is_missing(const struct cert_import *m, const struct certificate *crt, bool has_key)
{
    if (!crt->is_private || crt->identity.kind == IDENTITY_NONE ||
        crt->identity.kind == IDENTITY_NODE || crt->expires_s + IDENTITY_RETENTION_S < cert_now_s())
        return false;
    const json_t *row = find_row(m, &crt->identity, crt->key);
    if (row != NULL)
        return has_key && cert_integer(row, "node") == 0;
    return find_row(m, &crt->identity, "") == NULL; /* Otherwise the name is revoked. */
}

/* Return: false if the cluster is unavailable. */
static bool import_dir(const struct cert_import *m, const char *dir)
{
    struct certificate crt;
    char *pem = cert_read(dir, "tls.crt"), *key = xasprintf("%s/tls.key", dir);
    bool has_key = access(key, F_OK) == 0;
    int rv = 0;
    if (certificate_parse(pem, &crt) == 0 && is_missing(m, &crt, has_key) &&
        certificate_issuer(pem, m->trust) >= 0)
        rv = identities_record(m->registry, "import", pem, has_key ? m->node_id : 0);
    free(key);
    free(pem);
    return rv == 0 || rv == -EPERM;
}

static void import_dirs(const struct cert_import *m)
{
    const char *own[CERT_DIRS_MAX];
    glob_t found = {0};
    bool is_available = true;
    for (unsigned i = 0, n = cert_dirs(&(struct cli){0}, own); i < n && is_available; i++)
        is_available = import_dir(m, own[i]);
    (void)glob(HOST_CA_DIR "/*-*", GLOB_ONLYDIR, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc && is_available; i++)
        is_available = import_dir(m, found.gl_pathv[i]);
    globfree(&found);
}

/* Remove the unrecorded certificates from a "list" response.  A former node may have signed them,
 * and the next pass would import them from HOST_CA_DIR. */
static void keep_recorded(const struct cert_import *m, json_t *response)
{
    json_t *seen = json_object_get(response, "certificates"), *entry;
    const char *id;
    void *next;
    json_object_foreach_safe(seen, next, id, entry) {
        if (strcmp(cert_string(json_object_get(m->rows, id), "state"), "recorded") != 0)
            (void)json_object_del(seen, id);
    }
    (void)json_object_del(response, "unrecorded");
}

static int copy_seen(const struct cert_import *m, struct cert_client *client)
{
    json_t *responses = cert_request(client, NULL, "list", 0), *response;
    const char *address;
    json_object_foreach(responses, address, response)
        keep_recorded(m, response);
    int code = cert_record(responses);
    json_decref(responses);
    return code;
}

int cert_import(struct cert_client *client, uint64_t node_id)
{
    struct cert_import m = {.registry = open_registry(client),
                            .rows = json_object(),
                            .trust = cert_read(client->dir, "ca.crt"),
                            .node_id = node_id};
    int rv = read_rows(&m), code = EXIT_DONE;
    if (rv == 0)
        import_dirs(&m);
    identities_close(m.registry);
    if (rv == 0 && access(CERT_AUTHORITY, F_OK) == 0)
        code = copy_seen(&m, client);
    json_decref(m.rows);
    free(m.trust);
    return code;
}
