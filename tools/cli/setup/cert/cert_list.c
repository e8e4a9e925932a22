/* `holdfast cert list`, and the records of the cluster's certificates in HOST_CA_DIR. */
#include "tools/cli/setup/cert/cert_inventory.h"
#include "tools/cli/setup/join/admission.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int cert_record_one(const char *pem)
{
    struct certificate crt, old;
    if (certificate_parse(pem, &crt) < 0 || crt.identity.kind == IDENTITY_NONE)
        return EXIT_DONE;
    AUTO_FREE char *dir = cert_record_dir(&crt.identity);
    AUTO_FREE char *key = xasprintf("%s/tls.key", dir);
    AUTO_FREE char *old_pem = cert_read(dir, "tls.crt");
    (void)certificate_parse(old_pem, &old); /* It is zeroed on failure. */
    RETURN_IF_FAILED(host_make_dir(dir, 0755));
    /* A directory with a key was issued by `holdfast cert DIR` and belongs to the administrator. */
    if (access(key, F_OK) < 0 && crt.expires_s - crt.lifetime_s >= old.expires_s - old.lifetime_s)
        RETURN_IF_FAILED(cert_write(dir, "tls.crt", pem, 0644));
    return EXIT_DONE;
}

int cert_record(json_t *responses)
{
    json_t *response, *entry, *done = json_object(); /* Most hosts report to every node. */
    const char *address, *id;
    int code = EXIT_DONE;
    json_object_foreach(responses, address, response) {
        json_object_foreach(json_object_get(response, "certificates"), id, entry) {
            json_t *pem = json_object_get(entry, "certificate");
            /* The administrator may have removed the record of a host that is gone. */
            if (code != EXIT_DONE || json_equal(json_object_get(done, id), pem) ||
                cert_integer(entry, "seen_s") <= cert_now_s() - 2 * CERT_INTERVAL_S)
                continue;
            code = cert_record_one(json_string_value(pem));
            (void)json_object_set(done, id, pem);
        }
    }
    json_decref(done);
    admission_note_certificates(HOST_CA_DIR);
    return code;
}

static void
add_row(json_t *rows, const char *name, const struct cert_entry *e, enum cert_state state)
{
    char expires[32], seen[32];
    (void)json_array_append_new(
        rows,
        json_pack("{s:s, s:s, s:b, s:s?, s:s?, s:s, s:s}", "name", name, "expires",
                  text_of_wall((uint64_t)e->crt.expires_s * 1000, expires), "expired",
                  (int)(e->crt.expires_s < cert_now_s()), "seen",
                  e->seen_s > 0 ? text_of_wall((uint64_t)e->seen_s * 1000, seen) : NULL,
                  "directory", e->directory, "state", cert_state_name(state), "key", e->crt.key));
}

static json_t *rows_of(const struct cert_inventory *v)
{
    json_t *rows = json_array();
    struct cert_entry ca = {0};
    for (unsigned i = 0; (ca.pem = certificate_bundle_get(v->trust, i)) != NULL; i++) {
        if (certificate_parse(ca.pem, &ca.crt) == 0)
            add_row(rows, "CA", &ca, ca.crt.expires_s < cert_now_s() ? CERT_EXPIRED : CERT_CURRENT);
        free(ca.pem);
    }
    for (size_t i = 0; i < v->n; i++) {
        const struct cert_entry *e = &v->entries[i];
        /* A file that only this host's CA directory has matters only while the nodes accept it. */
        if (v->status != 0 || e->record != NULL || e->seen_s > 0 || e->directory != NULL ||
            cert_state_of(v, e) <= CERT_UNRECORDED)
            add_row(rows, e->name, e, cert_state_of(v, e));
    }
    return rows;
}

/* Return the revoked names that have no row, because none of their certificates is known. */
static json_t *other_revoked_names(const struct cert_inventory *v, const json_t *rows)
{
    json_t *names = json_array(), *others = json_copy(v->closed_names), *record;
    const char *name;
    for (size_t i = 0; i < json_array_size(rows); i++)
        (void)json_object_del(others, cert_string(json_array_get(rows, i), "name"));
    json_object_foreach(others, name, record) {
        if (strcmp(cert_string(record, "state"), "revoked") == 0)
            (void)json_array_append_new(names, json_string(name));
    }
    json_decref(others);
    return names;
}

static void print_rows(const json_t *rows, const json_t *revoked_names)
{
    static const char *const heading[] = {"NAME", "EXPIRES", "STATE", "SEEN", "DIRECTORY", "KEY"};
    struct table t;
    table_init(&t, 6, heading);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        const char *seen = cert_string(row, "seen"), *dir = cert_string(row, "directory");
        table_addf(&t, "%s", cert_string(row, "name"));
        table_addf(&t, "%s", cert_string(row, "expires"));
        table_addf(&t, "%s", cert_string(row, "state"));
        table_addf(&t, "%s", seen[0] != '\0' ? seen : "-");
        table_addf(&t, "%s", dir[0] != '\0' ? dir : "-");
        table_addf(&t, "%.*s", CERT_KEY_DIGITS, cert_string(row, "key"));
    }
    for (size_t i = 0; i < json_array_size(revoked_names); i++) {
        const char *cells[] = {
            json_string_value(json_array_get(revoked_names, i)), "-", "revoked", "-", "-", "-"};
        for (unsigned k = 0; k < sizeof cells / sizeof cells[0]; k++)
            table_addf(&t, "%s", cells[k]);
    }
    table_print(&t);
    table_deinit(&t);
}

int cert_list(struct cli *cli)
{
    const char *dirs[CERT_DIRS_MAX];
    struct cert_inventory v;
    if (cert_dirs(cli, dirs) == 0)
        return cli_fail(EXIT_REFUSED, "cannot list certificates: this host has none in "
                                      "/etc/holdfast; specify a directory with --tls");
    cert_inventory_init(&v, cli, dirs[0]);
    json_t *rows = rows_of(&v), *names = other_revoked_names(&v, rows);
    bool complete = v.status == 0;
    if (!complete && !cli->json)
        cli_report(
            "listing only the certificates known to %s, without the cluster's revocations: %s",
            v.members != NULL ? "the reachable nodes" : "this host", v.registry->error);
    int code = EXIT_DONE;
    if (cli->json)
        code = print_json(json_pack("{s:O, s:b, s:O}", "certificates", rows, "complete",
                                    (int)complete, "revoked_names", names));
    else
        print_rows(rows, names);
    json_decref(names);
    json_decref(rows);
    cert_inventory_deinit(&v);
    return code;
}
