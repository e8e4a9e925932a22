/* `holdfast cert renew`: renews this host's certificates now, or with --watch when they are due. */
#include "tools/cli/core/subprocess.h"
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/cert/cert_import.h"
#include "tools/cli/setup/cert/cert_origin.h"
#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/join/admission.h"

#include "raftstore/base/notify.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define CHECKS_PER_LIFETIME 12

/* One pass over this host's certificate directories. */
struct renewal_pass {
    struct cli *cli;
    bool now;            /* Renew even the certificates that are not due. */
    bool locally;        /* Sign with this host's copy of the CA, without contacting a node. */
    bool prints;         /* Print each renewal. */
    json_t *renewed;     /* Array that receives the renewed directories; may be NULL. */
    json_t *unreachable; /* See struct cert_client. */
    int64_t interval_s;  /* Result: time until the next pass. */
};

/* The renewal of one directory. */
struct renewal_job {
    struct renewal_pass *pass;
    struct cert_client client;
    char *pem;
    struct certificate crt;
    json_int_t generation; /* Of the CA bundle in the directory. */
    bool changed;          /* The nodes have not seen the directory's current state. */
};

static int fail_job(const struct renewal_job *j, int code, const char *why)
{
    return cli_fail(code, "cannot renew %s/%s in %s: %s", identity_kind_name(j->crt.identity.kind),
                    j->crt.identity.name, j->client.dir, why);
}

/* Report a certificate that cannot renew itself.  The remedy gives the host no additional role. */
static int fail_locked_out(const struct renewal_job *j, int code, const char *cause)
{
    const char *dirs[CERT_DIRS_MAX], *kind = identity_kind_name(j->crt.identity.kind);
    bool is_joined = false, is_node = access(HOST_NODE_CONF, F_OK) == 0;
    char *why;
    for (unsigned i = 0, n = cert_dirs(&(struct cli){0}, dirs); i < n; i++)
        is_joined |= strcmp(dirs[i], j->client.dir) == 0;
    if (is_joined && (is_node || j->crt.identity.kind == IDENTITY_MOUNT ||
                      j->crt.identity.kind == IDENTITY_GATEWAY))
        why = xasprintf("%s: run 'holdfast cluster invite %s' on a running node, and the command "
                        "that it prints on this host.  If the certificates of all nodes have "
                        "expired, first run 'holdfast cert renew --force' on each node",
                        cause, is_node ? "node" : kind);
    else
        why =
            xasprintf("%s: if it is still needed, issue a new one with 'holdfast cert " HOST_CA_DIR
                      " %s/%s' on a node, and copy it here",
                      cause, kind, j->crt.identity.name);
    code = fail_job(j, code, why);
    free(why);
    return code;
}

static int fail_request(const struct renewal_job *j)
{
    /* This host has missed a CA rotation, or the cluster was restored from before one. */
    if (strstr(j->client.error, "issuer is unknown") != NULL)
        return fail_locked_out(j, j->client.code, j->client.error);
    return fail_job(j, j->client.code, j->client.error);
}

static bool is_due(const struct renewal_job *j)
{
    return j->pass->now || cert_now_s() >= j->crt.expires_s - j->crt.lifetime_s / 2;
}

static bool is_own_node(const struct renewal_job *j)
{
    return j->crt.identity.kind == IDENTITY_NODE && strcmp(j->client.dir, HOST_NODE_TLS) == 0;
}

static int install(struct renewal_job *j, const char *pem)
{
    struct certificate crt;
    char when[32];
    if (certificate_parse(pem, &crt) < 0 || strcmp(crt.key, j->crt.key) != 0)
        return fail_job(j, EXIT_REFUSED, "the CA did not return a certificate for this key");
    AUTO_FREE char *trust = cert_read(j->client.dir, "ca.crt");
    bool is_trusted = j->pass->locally || certificate_issuer(pem, trust) >= 0;
    if (!is_trusted)
        return fail_job(j, EXIT_UNAVAILABLE, "the node signed with an unknown CA: retry later");
    RETURN_IF_FAILED(cert_write(j->client.dir, "tls.crt", pem, 0644));
    j->changed = true;
    if (j->pass->renewed != NULL)
        (void)json_array_append_new(j->pass->renewed, json_string(j->client.dir));
    if (j->pass->prints)
        (void)printf("renewed %s/%s in %s until %s\n", identity_kind_name(crt.identity.kind),
                     crt.identity.name, j->client.dir,
                     text_of_wall((uint64_t)crt.expires_s * 1000, when));
    return EXIT_DONE;
}

static int renew_locally(struct renewal_job *j)
{
    json_t *authority = cert_authority_read();
    const char *trust = cert_string(authority, "trust");
    char *pem = certificate_issuer(j->pem, trust) >= 0
                    ? certificate_renew(j->pem, trust, cert_string(authority, "key"), cert_now_s())
                    : NULL;
    int code = pem != NULL ? install(j, pem)
                           : fail_job(j, EXIT_REFUSED,
                                      "--force needs the key of the certificate's CA, which this "
                                      "host does not have");
    free(pem);
    json_decref(authority);
    return code;
}

static int renew_at(struct renewal_job *j, const char *address)
{
    json_t *responses = cert_request(&j->client, address, "renew", j->generation);
    const json_t *response = json_object_get(responses, address);
    int code =
        response != NULL ? install(j, cert_string(response, "certificate")) : fail_request(j);
    json_decref(responses);
    return code;
}

/* Fetch the CA from the node at `address` if that node's `generation` is newer than this host's. */
static int fetch_authority(struct renewal_job *j, const char *address, json_int_t generation)
{
    json_t *own = cert_authority_read();
    json_int_t own_generation = cert_integer(own, "generation");
    json_decref(own);
    if (generation <= own_generation)
        return EXIT_DONE;
    json_t *responses = cert_request(&j->client, address, "authority", own_generation);
    const json_t *authority = json_object_get(json_object_get(responses, address), "authority");
    int code = authority != NULL ? cert_authority_write(authority) : fail_request(j);
    json_decref(responses);
    return code;
}

/* Install a newer CA bundle, and save the members in case the configured nodes are lost. */
static int adopt(struct renewal_job *j, const json_t *response)
{
    int code = EXIT_DONE;
    if (cert_integer(response, "generation") > j->generation) {
        code = cert_write_trust(j->client.dir, cert_string(response, "trust"));
        j->generation = cert_integer(response, "generation");
        j->changed = true;
    }
    return code == EXIT_DONE ? cert_origin_save(j->client.dir, response, j->generation) : code;
}

/* A stale node renews nothing.  A node's host has the CA key, so it then signs its own certificates,
 * which would otherwise expire during a long loss of the quorum. */
static bool must_sign_here(const struct renewal_job *j, const json_t *response)
{
    return json_is_true(json_object_get(response, "stale")) && j->pass->cli->tls_dir == NULL &&
           access(CERT_AUTHORITY, R_OK) == 0 &&
           admission_check_lifetime(HOST_CA_DIR, j->crt.lifetime_s) == NULL;
}

/* Bring the directory up to date with the node at `address`, which has the newest CA. */
static int update_from(struct renewal_job *j, const char *address, const json_t *response)
{
    json_int_t generation = cert_integer(response, "generation");
    int issuer = certificate_issuer(j->pem, cert_string(response, "trust"));
    if (generation == 0)
        return !is_due(j) ? adopt(j, response)
                          : fail_job(j, EXIT_REFUSED,
                                     "no node has the CA key: run 'holdfast cert renew' on the "
                                     "node that has " HOST_CA_DIR);
    if (generation < j->generation && cert_origin_is_successor(j->client.dir, response))
        j->generation = 0; /* A restore has undone a step of a rotation. */
    if (generation < j->generation)
        return fail_job(j, EXIT_UNAVAILABLE, "no reachable node has the current CA: retry later");
    if (issuer < 0)
        return j->pass->now ? fail_job(j, EXIT_REFUSED, "the cluster's CA did not issue it")
                            : EXIT_DONE;
    if (is_own_node(j))
        RETURN_IF_FAILED(fetch_authority(j, address, generation));
    RETURN_IF_FAILED(adopt(j, response));
    if (is_due(j) || issuer > 0)
        RETURN_IF_FAILED(issuer == 0 && must_sign_here(j, response) ? renew_locally(j)
                                                                    : renew_at(j, address));
    return EXIT_DONE;
}

static int renew_remotely(struct renewal_job *j)
{
    if (j->crt.expires_s < cert_now_s())
        return fail_locked_out(j, EXIT_REFUSED, "the certificate has expired");
    size_t n_known = json_object_size(j->client.nodes);
    json_t *responses = cert_request(&j->client, NULL, "check", j->generation);
    if (json_object_size(responses) == 0)
        cert_client_ask_mount(&j->client);
    if (json_object_size(j->client.nodes) > n_known) { /* There are other members. */
        json_decref(responses);
        responses = cert_request(&j->client, NULL, "check", j->generation);
    }
    const char *address = cert_newest(responses);
    int code = address != NULL ? update_from(j, address, json_object_get(responses, address))
                               : fail_request(j);
    json_decref(responses);
    if (code == EXIT_DONE && j->changed)
        json_decref(cert_request(&j->client, NULL, "check", j->generation));
    if (code == EXIT_DONE && is_own_node(j))
        code = cert_import(&j->client, j->crt.identity.node_id);
    return code;
}

static int renew_dir(struct renewal_pass *p, const char *dir)
{
    struct renewal_job j = {.pass = p, .pem = cert_read(dir, "tls.crt")};
    int code = EXIT_DONE;
    if (certificate_parse(j.pem, &j.crt) < 0) {
        code = cli_fail(EXIT_REFUSED, "cannot renew %s/tls.crt: it is unreadable or invalid", dir);
    } else if (j.crt.is_private) {
        json_t *state = cert_read_json(dir, CERT_STATE_FILE);
        /* Generation 1 is the CA before any rotation, which every host has from its setup. */
        j.generation = state != NULL ? cert_integer(state, "generation") : 1;
        json_decref(state);
        if (j.crt.lifetime_s / CHECKS_PER_LIFETIME < p->interval_s)
            p->interval_s = j.crt.lifetime_s / CHECKS_PER_LIFETIME;
        cert_client_init(&j.client, p->cli, dir, p->unreachable);
        code = p->locally ? renew_locally(&j) : renew_remotely(&j);
        cert_client_deinit(&j.client);
    } else if (p->now && p->prints) {
        (void)printf("skipped %s: an external CA issued its certificate\n", dir);
    }
    free(j.pem);
    return code;
}

static int run_pass(struct renewal_pass *p)
{
    const char *dirs[CERT_DIRS_MAX];
    unsigned n = cert_dirs(p->cli, dirs);
    int code = EXIT_DONE;
    p->interval_s = CERT_INTERVAL_S;
    p->unreachable = json_object();
    for (unsigned i = 0; i < n; i++) {
        int one = renew_dir(p, dirs[i]);
        code = code != EXIT_DONE ? code : one;
    }
    json_decref(p->unreachable);
    return code;
}

int cert_refresh(struct cli *cli)
{
    return run_pass(&(struct renewal_pass){.cli = cli});
}

/* Run passes until a signal terminates the process, which is safe because each file is replaced
 * atomically.  A failed pass is retried with exponential backoff. */
[[noreturn]] static void watch(struct cli *cli)
{
    struct renewal_pass p = {.cli = cli, .prints = true};
    int64_t wait_s = 1;
    notify_systemd("READY=1");
    for (bool failed = false;;) {
        int fd = cert_lock(), code = run_pass(&p);
        cert_unlock(fd);
        (void)fflush(stdout);
        wait_s = code == EXIT_DONE ? p.interval_s : failed ? 2 * wait_s : 2;
        wait_s = wait_s < p.interval_s ? wait_s : p.interval_s;
        failed = code != EXIT_DONE;
        subprocess_sleep(wait_s > 0 ? (unsigned)wait_s : 1);
    }
}

int cert_renew(struct cli *cli, const struct cli_admin_options *opt)
{
    const char *dirs[CERT_DIRS_MAX];
    if (opt->watch)
        watch(cli);
    if (cert_dirs(cli, dirs) == 0)
        return cli_fail(EXIT_REFUSED, "cannot renew: this host has no certificates in "
                                      "/etc/holdfast; specify a directory with --tls");
    struct renewal_pass p = {.cli = cli,
                             .now = true,
                             .locally = opt->force,
                             .prints = !cli->json,
                             .renewed = json_array()};
    int fd = cert_lock();
    /* The service never does this, so an upgrade alone does not distribute the CA key. */
    int code = cli->tls_dir == NULL ? cert_authority_install() : EXIT_DONE;
    if (code == EXIT_DONE)
        code = run_pass(&p);
    cert_unlock(fd);
    if (code == EXIT_DONE && cli->json)
        code = print_json(json_pack("{s:O}", "renewed", p.renewed));
    json_decref(p.renewed);
    return code;
}

int cert_enable_renewal(struct cli *cli)
{
    struct cli own = {.timeout_ms = cli->timeout_ms};
    /* `cli` may have a client and a certificate directory that are left from the setup. */
    if (uv_loop_init(&own.loop) == 0) {
        int fd = cert_lock();
        (void)cert_refresh(&own); /* The service retries after a failure. */
        cert_unlock(fd);
        (void)uv_run(&own.loop, UV_RUN_NOWAIT);
        (void)uv_loop_close(&own.loop);
    }
    if (host_has_systemd())
        return host_start_service("holdfast-renew");
    advice_print_start(SERVICE_RENEWAL, "renew this host's certificates");
    return EXIT_DONE;
}
