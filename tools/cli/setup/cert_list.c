/* `holdfast cert list`, and the records of the cluster's certificates in HOST_CA_DIR. */
#include "tools/cli/setup/admission.h"
#include "tools/cli/setup/cert.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* Add {certificate, ...} to `known`, unless that has a more recent entry for the same name. */
static void merge(json_t *known, json_t *entry)
{
    struct certificate crt, old_crt;
    if (certificate_parse(cert_string(entry, "certificate"), &crt) < 0 ||
        crt.identity.kind == IDENTITY_NONE)
        return;
    char *name = xasprintf("%s/%s", identity_kind_name(crt.identity.kind), crt.identity.name);
    const json_t *old = json_object_get(known, name);
    (void)certificate_parse(cert_string(old, "certificate"), &old_crt); /* Zeroed if absent. */
    int64_t later_s = (crt.expires_s - crt.lifetime_s) - (old_crt.expires_s - old_crt.lifetime_s);
    if (later_s == 0)
        later_s = cert_integer(entry, "seen_s") - cert_integer(old, "seen_s");
    if (later_s == 0)
        later_s = cert_integer(entry, "generation") - cert_integer(old, "generation");
    if (later_s > 0)
        (void)json_object_set(known, name, entry);
    free(name);
}

static json_t *entry_of(const char *dir)
{
    char *pem = cert_read(dir, "tls.crt");
    json_t *entry = json_pack("{s:s?}", "certificate", pem);
    free(pem);
    return entry;
}

json_t *cert_known(json_t *responses)
{
    json_t *known = json_object(), *response, *entry;
    const char *address, *name;
    glob_t found = {0};
    (void)glob(HOST_CA_DIR "/*-*", GLOB_ONLYDIR, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        entry = entry_of(found.gl_pathv[i]);
        merge(known, entry);
        json_decref(entry);
    }
    globfree(&found);
    json_object_foreach(responses, address, response)
    {
        json_object_foreach(json_object_get(response, "certificates"), name, entry)
        {
            merge(known, entry);
        }
    }
    return known;
}

static int record_one(const char *pem)
{
    struct certificate crt;
    (void)certificate_parse(pem, &crt); /* merge() has validated it. */
    char *dir = cert_record_dir(&crt.identity), *key = xasprintf("%s/tls.key", dir);
    int code = host_make_dir(dir, 0755);
    /* A directory with a key was issued by `holdfast cert DIR` and belongs to the administrator. */
    if (code == EXIT_DONE && access(key, F_OK) < 0)
        code = cert_write(dir, "tls.crt", pem, 0644);
    free(key);
    free(dir);
    return code;
}

int cert_record(json_t *responses)
{
    json_t *known = cert_known(responses), *entry;
    const char *name;
    int code = EXIT_DONE;
    json_object_foreach(known, name, entry)
    {
        /* The administrator may have removed the record of a host that is gone. */
        if (code == EXIT_DONE && cert_integer(entry, "seen_s") > cert_now_s() - 2 * CERT_INTERVAL_S)
            code = record_one(cert_string(entry, "certificate"));
    }
    json_decref(known);
    admission_note_certificates(HOST_CA_DIR);
    return code;
}

static void add_row(json_t *rows, const char *name, const json_t *entry)
{
    struct certificate crt;
    char expires[32], seen[32];
    json_int_t seen_s = cert_integer(entry, "seen_s");
    if (certificate_parse(cert_string(entry, "certificate"), &crt) < 0)
        return;
    (void)json_array_append_new(
        rows, json_pack("{s:s, s:s, s:b, s:s?, s:O?}", "name", name, "expires",
                        text_of_wall((uint64_t)crt.expires_s * 1000, expires), "expired",
                        (int)(crt.expires_s < cert_now_s()), "seen",
                        seen_s > 0 ? text_of_wall((uint64_t)seen_s * 1000, seen) : NULL,
                        "directory", json_object_get(entry, "directory")));
}

static void add_ca_rows(json_t *rows, const char *dir)
{
    char *bundle = cert_read(dir, "ca.crt"), *pem;
    for (unsigned i = 0; (pem = certificate_bundle_get(bundle, i)) != NULL; i++) {
        json_t *entry = json_pack("{s:s}", "certificate", pem);
        add_row(rows, "CA", entry);
        json_decref(entry);
        free(pem);
    }
    free(bundle);
}

/* Add the certificate in `dir` to `known`.  The file takes precedence over what the nodes saw. */
static void add_own(json_t *known, const char *dir)
{
    json_t *own = json_object(), *entry = entry_of(dir);
    merge(own, entry);
    const char *name = json_object_iter_key(json_object_iter(own));
    if (name != NULL) {
        (void)json_object_set_new(entry, "directory", json_string(dir));
        (void)json_object_update_missing(entry, json_object_get(known, name));
        (void)json_object_set(known, name, entry);
    }
    json_decref(entry);
    json_decref(own);
}

static int compare_names(const void *a, const void *b)
{
    return strverscmp(*(const char *const *)a, *(const char *const *)b);
}

static void add_sorted_rows(json_t *rows, json_t *known)
{
    const char **names = xcalloc(json_object_size(known) + 1, sizeof *names), *name;
    json_t *entry;
    size_t n = 0;
    json_object_foreach(known, name, entry)
    {
        names[n++] = name;
    }
    qsort(names, n, sizeof *names, compare_names);
    for (size_t i = 0; i < n; i++)
        add_row(rows, names[i], json_object_get(known, names[i]));
    free(names);
}

static void print_rows(const json_t *rows)
{
    static const char *const heading[] = {"NAME", "EXPIRES", "STATE", "SEEN", "DIRECTORY"};
    struct table t;
    table_init(&t, 5, heading);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        const char *seen = cert_string(row, "seen"), *dir = cert_string(row, "directory");
        table_addf(&t, "%s", cert_string(row, "name"));
        table_addf(&t, "%s", cert_string(row, "expires"));
        table_addf(&t, "%s", json_is_true(json_object_get(row, "expired")) ? "expired" : "current");
        table_addf(&t, "%s", seen[0] != '\0' ? seen : "-");
        table_addf(&t, "%s", dir[0] != '\0' ? dir : "-");
    }
    table_print(&t);
    table_deinit(&t);
}

int cert_list(struct cli *cli)
{
    const char *dirs[CERT_DIRS_MAX];
    struct cert_client client;
    unsigned n = cert_dirs(cli, dirs);
    if (n == 0)
        return cli_fail(EXIT_REFUSED, "cannot list certificates: this host has none in "
                                      "/etc/holdfast; specify a directory with --tls");
    json_t *unreachable = json_object(), *rows = json_array();
    cert_client_init(&client, cli, dirs[0], unreachable);
    json_t *responses = cert_request(&client, NULL, "list", 0), *known = cert_known(responses);
    bool complete = json_object_size(responses) > 0;
    if (!complete && !cli->json)
        cli_report("listing only the certificates known to this host: %s", client.error);
    for (unsigned i = 0; i < n; i++)
        add_own(known, dirs[i]);
    add_ca_rows(rows, dirs[0]);
    add_sorted_rows(rows, known);
    int code = EXIT_DONE;
    if (cli->json)
        code = print_json(json_pack("{s:O, s:b}", "certificates", rows, "complete", (int)complete));
    else
        print_rows(rows);
    json_decref(known);
    json_decref(responses);
    cert_client_deinit(&client);
    json_decref(rows);
    json_decref(unreachable);
    return code;
}
