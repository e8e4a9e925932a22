/* Tests certificate validation with features that Holdfast's CA does not use: intermediate CAs,
 * RSA, revocation and unusual names. */

#include "tests/unit/support/support.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <gnutls/x509.h>

#include "raftstore/base/clock.h"
#include "raftstore/tls/tls_impl.h"
#include "tests/unit/support/test.h"
#include "tools/cli/setup/cert/ca.h"

#define HOUR_S 3600

static char base[64];

static time_t now_s(void)
{
    return (time_t)(clock_wall_ns(clock_system()) / NS_PER_S);
}

/* A certificate and its key. */
struct made {
    gnutls_x509_crt_t crt;
    gnutls_x509_privkey_t key;
};

struct wish {
    const char *cn;
    const char *uri[2];         /* subjectAltName. */
    const struct made *by;      /* The issuer; NULL = self-signed. */
    gnutls_pk_algorithm_t kind; /* 0: EC P-256. */
    bool ca;
    int from_s, to_s; /* Validity relative to now; both 0 = one hour each way. */
};

static struct made make(struct wish w)
{
    struct made m;
    uint8_t serial[8];
    time_t now = now_s();
    static uint64_t next = 1;
    unsigned bits =
        w.kind == GNUTLS_PK_RSA ? 2048 : GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1);
    if (w.from_s == 0 && w.to_s == 0) {
        w.from_s = -HOUR_S;
        w.to_s = HOUR_S;
    }
    for (int i = 0; i < 8; i++)
        serial[i] = (uint8_t)(next >> (56 - 8 * i));
    next++;
    assert_int_equal(gnutls_x509_privkey_init(&m.key), 0);
    assert_int_equal(
        gnutls_x509_privkey_generate(m.key, w.kind != 0 ? w.kind : GNUTLS_PK_ECDSA, bits, 0), 0);
    assert_int_equal(gnutls_x509_crt_init(&m.crt), 0);
    assert_int_equal(gnutls_x509_crt_set_version(m.crt, 3), 0);
    assert_int_equal(gnutls_x509_crt_set_serial(m.crt, serial, sizeof serial), 0);
    assert_int_equal(gnutls_x509_crt_set_activation_time(m.crt, now + w.from_s), 0);
    assert_int_equal(gnutls_x509_crt_set_expiration_time(m.crt, now + w.to_s), 0);
    assert_int_equal(gnutls_x509_crt_set_key(m.crt, m.key), 0);
    assert_int_equal(gnutls_x509_crt_set_dn_by_oid(m.crt, GNUTLS_OID_X520_COMMON_NAME, 0, w.cn,
                                                   (unsigned)strlen(w.cn)),
                     0);
    for (int i = 0; i < 2 && w.uri[i] != NULL; i++)
        assert_int_equal(gnutls_x509_crt_set_subject_alt_name(m.crt, GNUTLS_SAN_URI, w.uri[i],
                                                              (unsigned)strlen(w.uri[i]),
                                                              GNUTLS_FSAN_APPEND),
                         0);
    assert_int_equal(gnutls_x509_crt_set_basic_constraints(m.crt, w.ca, -1), 0);
    assert_int_equal(
        gnutls_x509_crt_set_key_usage(m.crt, w.ca ? GNUTLS_KEY_KEY_CERT_SIGN | GNUTLS_KEY_CRL_SIGN
                                                  : GNUTLS_KEY_DIGITAL_SIGNATURE),
        0);
    const struct made *by = w.by != NULL ? w.by : &m;
    assert_int_equal(gnutls_x509_crt_sign2(m.crt, by->crt, by->key, GNUTLS_DIG_SHA256, 0), 0);
    return m;
}

static void made_free(struct made *m)
{
    gnutls_x509_crt_deinit(m->crt);
    gnutls_x509_privkey_deinit(m->key);
}

static void put(const char *dir, const char *name, gnutls_datum_t d, const char *mode)
{
    char path[160];
    (void)snprintf(path, sizeof path, "%s/%s", base, dir);
    assert_true(mkdir(path, 0700) == 0 || errno == EEXIST);
    (void)snprintf(path, sizeof path, "%s/%s/%s", base, dir, name);
    FILE *f = fopen(path, mode);
    assert_non_null(f);
    assert_int_equal(fwrite(d.data, 1, d.size, f), d.size);
    assert_int_equal(fclose(f), 0);
    gnutls_free(d.data);
}

static void put_crt(const char *dir, const char *name, const struct made *m, const char *mode)
{
    gnutls_datum_t d;
    assert_int_equal(gnutls_x509_crt_export2(m->crt, GNUTLS_X509_FMT_PEM, &d), 0);
    put(dir, name, d, mode);
}

/* A directory for --tls. */
static void put_all(const char *dir, const struct made *trusted, const struct made *own)
{
    gnutls_datum_t d;
    put_crt(dir, "ca.crt", trusted, "we");
    put_crt(dir, "tls.crt", own, "we");
    assert_int_equal(gnutls_x509_privkey_export2(own->key, GNUTLS_X509_FMT_PEM, &d), 0);
    put(dir, "tls.key", d, "we");
}

static int load(const char *dir, struct tls_context **ret, char **ret_message)
{
    char path[160];
    (void)snprintf(path, sizeof path, "%s/%s", base, dir);
    *ret_message = NULL;
    return tls_context_load(path, ret, ret_message);
}

static struct tls_context *must_load(const char *dir)
{
    struct tls_context *c = NULL;
    char *sentence;
    if (load(dir, &c, &sentence) < 0)
        fail_msg("%s", sentence);
    return c;
}

/* Two TLS sessions connected in memory. side[0] is the client. */
struct meeting {
    struct tls_session *side[2];
    int status[2];
};

static void talk(struct meeting *m)
{
    struct buf plain = BUF_INIT;
    for (bool moved = true; moved;) {
        moved = false;
        for (int i = 0; i < 2; i++) {
            struct buf *wire = tls_wire(m->side[i]);
            moved = moved || wire->size > 0;
            if (wire->size > 0 && m->status[!i] == 0)
                m->status[!i] = tls_input(m->side[!i], buf_bytes(wire), &plain);
            wire->size = 0;
        }
    }
    assert_int_equal(plain.size, 0);
    buf_deinit(&plain);
}

static void meet(struct meeting *m, const char *client, const char *server)
{
    struct tls_context *c = must_load(client), *s = must_load(server);
    *m = (struct meeting){.side = {tls_session_new(c, TLS_CLIENT), tls_session_new(s, TLS_SERVER)}};
    tls_context_unref(c);
    tls_context_unref(s);
    talk(m);
}

static void part(struct meeting *m)
{
    tls_session_free(m->side[0]);
    tls_session_free(m->side[1]);
}

static void welcome(const char *client, const char *server)
{
    struct meeting m;
    meet(&m, client, server);
    for (int i = 0; i < 2; i++)
        if (!tls_session_open(m.side[i]))
            fail_msg("%s, %s: %s", client, server, tls_session_error(m.side[i]));
    part(&m);
}

/* The server refuses the client. */
static void refused(const char *client, const char *server, const char *why, const char *told)
{
    struct meeting m;
    meet(&m, client, server);
    assert_int_equal(m.status[1], -EACCES);
    assert_int_equal(m.status[0], -EACCES);
    if (strstr(tls_session_error(m.side[1]), why) == NULL ||
        strstr(tls_session_error(m.side[0]), told) == NULL)
        fail_msg("%s; %s", tls_session_error(m.side[1]), tls_session_error(m.side[0]));
    part(&m);
}

static struct made root, node;

static int setup(void **state)
{
    (void)state;
    (void)snprintf(base, sizeof base, "/tmp/holdfast-tls-XXXXXX");
    assert_non_null(mkdtemp(base));
    root = make((struct wish){.cn = "root", .ca = true});
    node = make((struct wish){.cn = "n", .uri = {"holdfast:node/1"}, .by = &root});
    put_all("node", &root, &node);
    return 0;
}

static int teardown(void **state)
{
    char command[128];
    (void)state;
    made_free(&root);
    made_free(&node);
    (void)snprintf(command, sizeof command, "rm -rf %s", base);
    return system(command);
}

/* tls.crt may contain a chain, while peers trust only the root CA. */
TEST(test_chain_with_intermediate_ca_is_accepted)
{
    struct made middle = make((struct wish){.cn = "middle", .by = &root, .ca = true});
    struct made leaf = make((struct wish){.cn = "m", .uri = {"holdfast:mount/far"}, .by = &middle});
    put_all("chain", &root, &leaf);
    refused("chain", "node", "issuer is unknown", "CA is unknown"); /* Incomplete. */
    put_crt("chain", "tls.crt", &middle, "ae");
    welcome("chain", "node");
    welcome("node", "chain");
    struct tls_context *c = must_load("chain");
    assert_string_equal(tls_context_identity(c)->name, "far"); /* The leaf's. */
    tls_context_unref(c);
    made_free(&middle);
    made_free(&leaf);
}

TEST(test_rsa_certificate_is_accepted)
{
    struct made leaf = make((struct wish){
        .cn = "r", .uri = {"holdfast:mount/rsa"}, .by = &root, .kind = GNUTLS_PK_RSA});
    put_all("rsa", &root, &leaf);
    welcome("rsa", "node");
    welcome("node", "rsa");
    made_free(&leaf);
}

/* A node's certificate cannot act as a CA. */
TEST(test_certificate_signed_by_a_leaf_is_rejected)
{
    struct made forged = make((struct wish){.cn = "f", .uri = {"holdfast:node/2"}, .by = &node});
    put_all("forged", &root, &forged);
    put_crt("forged", "tls.crt", &node, "ae");
    refused("forged", "node", "refused", "certificate");
    made_free(&forged);
}

/* A client that presents its certificate without validating it. */
struct stranger {
    gnutls_session_t gnutls;
    struct tls_session *server;
    int status;
};

static ssize_t stranger_push(gnutls_transport_ptr_t ptr, const void *data, size_t size)
{
    struct stranger *x = ptr;
    struct buf plain = BUF_INIT;
    if (x->status == 0)
        x->status = tls_input(x->server, bytes_of(data, size), &plain);
    assert_int_equal(plain.size, 0);
    buf_deinit(&plain);
    return (ssize_t)size;
}

static ssize_t stranger_pull(gnutls_transport_ptr_t ptr, void *data, size_t size)
{
    struct stranger *x = ptr;
    struct buf *wire = tls_wire(x->server);
    size_t n = wire->size < size ? wire->size : size;
    if (n == 0) {
        gnutls_transport_set_errno(x->gnutls, EAGAIN);
        return -1;
    }
    memcpy(data, wire->data, n);
    buf_consume(wire, n);
    return (ssize_t)n;
}

static void must_refuse(const char *dir, const char *server)
{
    char crt[160], key[160];
    struct stranger x = {0};
    struct tls_context *c = must_load(server);
    const gnutls_datum_t alpn = {(unsigned char *)(uintptr_t)"holdfast/1", 10};
    gnutls_certificate_credentials_t credentials;
    (void)snprintf(crt, sizeof crt, "%s/%s/tls.crt", base, dir);
    (void)snprintf(key, sizeof key, "%s/%s/tls.key", base, dir);
    x.server = tls_session_new(c, TLS_SERVER);
    tls_context_unref(c);
    gnutls_certificate_allocate_credentials(&credentials);
    assert_true(gnutls_certificate_set_x509_key_file(credentials, crt, key, GNUTLS_X509_FMT_PEM) >=
                0);
    gnutls_init(&x.gnutls, GNUTLS_CLIENT | GNUTLS_NONBLOCK | GNUTLS_FORCE_CLIENT_CERT);
    gnutls_priority_set_direct(x.gnutls, "NORMAL", NULL);
    gnutls_credentials_set(x.gnutls, GNUTLS_CRD_CERTIFICATE, credentials);
    gnutls_alpn_set_protocols(x.gnutls, &alpn, 1, 0);
    gnutls_transport_set_ptr(x.gnutls, &x);
    gnutls_transport_set_push_function(x.gnutls, stranger_push);
    gnutls_transport_set_pull_function(x.gnutls, stranger_pull);
    for (int i = 0; i < 20; i++)
        if (gnutls_handshake(x.gnutls) == 0 && gnutls_record_send(x.gnutls, "hello", 5) < 0)
            break;
    assert_int_equal(x.status, -EACCES);
    assert_false(tls_session_open(x.server));
    assert_non_null(strstr(tls_session_error(x.server), "name"));
    gnutls_deinit(x.gnutls);
    gnutls_certificate_free_credentials(credentials);
    tls_session_free(x.server);
}

/* A certificate without a unique identity is rejected, both from a peer and on load. */
TEST(test_certificate_needs_exactly_one_valid_identity)
{
    static const struct wish wishes[] = {
        {.cn = "holdfast:node/1"},
        {.cn = "node/1", .uri = {"https://example.org/node/1"}},
        {.cn = "two", .uri = {"holdfast:node/1", "holdfast:node/2"}},
        {.cn = "two", .uri = {"holdfast:client/a", "holdfast:node/2"}},
        {.cn = "bad", .uri = {"holdfast:node/1x", "holdfast:node/2"}},
        {.cn = "bad", .uri = {"holdfast:node/0"}},
        {.cn = "case", .uri = {"HOLDFAST:node/1"}},
    };
    for (size_t i = 0; i < sizeof wishes / sizeof wishes[0]; i++) {
        struct wish w = wishes[i];
        struct tls_context *c = NULL;
        char *sentence;
        w.by = &root;
        struct made odd = make(w);
        put_all("odd", &root, &odd);
        assert_int_equal(load("odd", &c, &sentence), -EINVAL);
        assert_keywords(sentence, "subjectAltName");
        free(sentence);
        must_refuse("odd", "node");
        made_free(&odd);
    }
}

TEST(test_certificate_outside_its_validity_period_is_rejected)
{
    char *sentence;
    struct made late = make((struct wish){
        .cn = "l", .uri = {"holdfast:client/l"}, .by = &root, .from_s = -HOUR_S, .to_s = -60});
    struct made early = make((struct wish){.cn = "e",
                                           .uri = {"holdfast:client/e"},
                                           .by = &root,
                                           .from_s = HOUR_S,
                                           .to_s = 2 * HOUR_S});
    put_all("late", &root, &late);
    put_all("early", &root, &early);
    refused("late", "node", "expired", "expired");
    refused("early", "node", "not yet", "certificate");
    struct tls_context *c = must_load("late");
    assert_int_equal(tls_context_check_time(c, now_s(), &sentence), -EKEYEXPIRED);
    assert_keywords(sentence, "holdfast:client/l|expired| 2");
    free(sentence);
    assert_int_equal(tls_context_check_time(c, now_s() - 120, &sentence), 0);
    tls_context_unref(c);
    c = must_load("early");
    assert_int_equal(tls_context_check_time(c, now_s(), &sentence), -EKEYREJECTED);
    assert_keywords(sentence, "before| 2");
    free(sentence);
    tls_context_unref(c);
    made_free(&late);
    made_free(&early);
}

/* During a CA rotation both CAs are trusted, even if `holdfast cert` created both. */
TEST(test_two_cas_are_trusted_during_rotation)
{
    char a[160], b[160], out[160], *sentence = NULL;
    struct identity identity;
    (void)snprintf(a, sizeof a, "%s/ca-a", base);
    (void)snprintf(b, sizeof b, "%s/ca-b", base);
    assert_int_equal(ca_create(a, 10, &sentence), 1);
    assert_int_equal(ca_create(b, 10, &sentence), 1);
    assert_int_equal(identity_parse(bytes_str("holdfast:node/1"), &identity), 0);
    (void)snprintf(out, sizeof out, "%s/old", base);
    assert_int_equal(ca_issue(a, &identity, NULL, 1, out, &sentence), 0);
    (void)snprintf(out, sizeof out, "%s/new", base);
    assert_int_equal(ca_issue(b, &identity, NULL, 1, out, &sentence), 0);
    char command[512];
    (void)snprintf(command, sizeof command,
                   "cd %s && cat ca-a/ca.crt ca-b/ca.crt > both && cp both old/ca.crt && "
                   "cp both new/ca.crt",
                   base);
    assert_int_equal(system(command), 0);
    welcome("old", "new");
    welcome("new", "old");
}

/* Write a CRL that names `name` as its issuer and is signed by `by`. */
static void put_list(const char *dir,
                     const struct made *revoked,
                     const struct made *name,
                     const struct made *by,
                     int next_s)
{
    gnutls_x509_crl_t crl;
    gnutls_datum_t d;
    uint8_t number = 1;
    time_t now = now_s();
    assert_int_equal(gnutls_x509_crl_init(&crl), 0);
    assert_int_equal(gnutls_x509_crl_set_version(crl, 2), 0);
    assert_int_equal(gnutls_x509_crl_set_this_update(crl, now - 60), 0);
    assert_int_equal(gnutls_x509_crl_set_next_update(crl, now + next_s), 0);
    assert_int_equal(gnutls_x509_crl_set_number(crl, &number, 1), 0);
    assert_int_equal(gnutls_x509_crl_set_crt(crl, revoked->crt, now - 60), 0);
    assert_int_equal(gnutls_x509_crl_sign2(crl, name->crt, by->key, GNUTLS_DIG_SHA256, 0), 0);
    assert_int_equal(gnutls_x509_crl_export2(crl, GNUTLS_X509_FMT_PEM, &d), 0);
    gnutls_x509_crl_deinit(crl);
    put(dir, "ca.crl", d, "we");
}

static void put_crl(const char *dir, const struct made *revoked)
{
    put_list(dir, revoked, &root, &root, HOUR_S);
}

static void list_refused(int error, const char *why)
{
    struct tls_context *c = NULL;
    char *sentence;
    assert_int_equal(load("lists", &c, &sentence), error);
    if (strstr(sentence, "lists/ca.crl: ") == NULL || strstr(sentence, why) == NULL)
        fail_msg("%s", sentence);
    free(sentence);
}

/* A CRL that cannot be verified is rejected, regardless of its contents. */
TEST(test_untrusted_or_expired_crl_is_rejected)
{
    struct meeting m;
    struct made other = make((struct wish){.cn = "other", .ca = true});
    struct made leaf = make((struct wish){.cn = "x", .uri = {"holdfast:mount/x"}, .by = &root});
    put_all("lists", &root, &node);
    put_all("client", &root, &leaf);
    put_list("lists", &leaf, &other, &other, HOUR_S);
    list_refused(-EINVAL, "ca.crt");
    put_list("lists", &leaf, &root, &other, HOUR_S);
    list_refused(-EINVAL, "signed");
    put_list("lists", &other, &root, &root, -1);
    list_refused(-EKEYEXPIRED, "update");

    put_list("lists", &other, &root, &root, HOUR_S);
    welcome("client", "lists");
    struct tls_context *c = must_load("lists");
    c->periods[TLS_PART_CRL].expires_s = now_s() - 1; /* The CRL expires while in use. */
    struct tls_context *client = must_load("client");
    m = (struct meeting){
        .side = {tls_session_new(client, TLS_CLIENT), tls_session_new(c, TLS_SERVER)}};
    talk(&m);
    assert_int_equal(m.status[1], -EACCES);
    assert_int_equal(m.status[0], -EACCES);
    assert_non_null(strstr(tls_session_error(m.side[1]), "update"));
    part(&m);
    tls_context_unref(client);
    tls_context_unref(c);
    made_free(&other);
    made_free(&leaf);
}

TEST(test_revoked_certificate_is_rejected)
{
    struct tls_context *c;
    char *sentence;
    struct meeting m, other;
    struct made stolen =
        make((struct wish){.cn = "s", .uri = {"holdfast:mount/stolen"}, .by = &root});
    struct made good = make((struct wish){.cn = "g", .uri = {"holdfast:mount/good"}, .by = &root});
    put_all("stolen", &root, &stolen);
    put_all("good", &root, &good);
    put_all("judge", &root, &node);
    meet(&m, "stolen", "judge");
    meet(&other, "good", "judge");
    assert_true(tls_session_open(m.side[1]) && tls_session_open(other.side[1]));
    c = must_load("judge");
    assert_int_equal(tls_session_recheck(m.side[1], c, &sentence), 0);
    tls_context_unref(c);

    put_crl("judge", &stolen);
    refused("stolen", "judge", "revoked", "revoked");
    welcome("good", "judge");
    c = must_load("judge"); /* Reload, as SIGHUP does. */
    assert_int_equal(tls_session_recheck(m.side[1], c, &sentence), -EACCES);
    assert_non_null(strstr(sentence, "revoked"));
    free(sentence);
    assert_int_equal(tls_session_recheck(other.side[1], c, &sentence), 0);
    tls_context_unref(c);

    struct made another = make((struct wish){.cn = "another root", .ca = true});
    put_crt("judge", "ca.crt", &another, "we"); /* The CA is no longer trusted. */
    char path[160];
    (void)snprintf(path, sizeof path, "%s/judge/ca.crl", base);
    assert_int_equal(unlink(path), 0);
    c = must_load("judge");
    assert_int_equal(tls_session_recheck(other.side[1], c, &sentence), -EACCES);
    free(sentence);
    tls_context_unref(c);
    part(&m);
    part(&other);
    put_crt("judge", "ca.crl", &node, "we"); /* An invalid CRL must cause an error. */
    assert_true(load("judge", &c, &sentence) < 0);
    assert_non_null(strstr(sentence, "ca.crl"));
    free(sentence);
    made_free(&stolen);
    made_free(&good);
    made_free(&another);
}

/* A failed attempt leaves no file that would block a retry. */
TEST(test_failed_certificate_issuance_can_be_retried)
{
    char ca[160], out[160], path[200], *sentence = NULL;
    struct identity identity;
    struct stat st;
    (void)snprintf(ca, sizeof ca, "%s/ca-again", base);
    (void)snprintf(out, sizeof out, "%s/again", base);
    (void)snprintf(path, sizeof path, "%s/tls.crt", out);
    mode_t mask = umask(0);
    assert_int_equal(ca_create(ca, 10, &sentence), 1);
    assert_int_equal(mkdir(out, 0700), 0);
    assert_int_equal(mkdir(path, 0700), 0); /* tls.key can be written, tls.crt can't. */
    assert_int_equal(identity_parse(bytes_str("holdfast:client/me"), &identity), 0);
    assert_int_equal(ca_issue(ca, &identity, NULL, 1, out, &sentence), -EEXIST);
    free(sentence);
    assert_int_equal(rmdir(path), 0);
    assert_int_equal(ca_issue(ca, &identity, NULL, 1, out, &sentence), 0);
    static const struct {
        const char *name;
        mode_t mode;
    } files[] = {{"tls.key", 0600}, {"tls.crt", 0644}, {"ca.crt", 0644}};
    for (int i = 0; i < 3; i++) {
        (void)snprintf(path, sizeof path, "%s/%s", out, files[i].name);
        assert_int_equal(stat(path, &st), 0);
        assert_int_equal(st.st_mode & 07777, files[i].mode);
    }
    (void)snprintf(path, sizeof path, "%s/ca.key", ca);
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 07777, 0600);
    (void)umask(mask);
}

TEST_GROUP_FIXTURES(setup, teardown);
