#include "tools/cli/setup/cert/ca.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/durable_file.h"
#include "raftstore/base/random.h"
#include "raftstore/base/text_file.h"
#include "raftstore/tls/certificate.h"
#include "raftstore/tls/pem.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <gnutls/abstract.h>
#include <gnutls/crypto.h>
#include <gnutls/x509.h>

#define DAY_S INT64_C(86400)

/* Resources of one CA operation, all released by work_deinit(). */
struct work {
    gnutls_x509_privkey_t ca_key;
    gnutls_x509_crt_t ca;
    gnutls_x509_privkey_t key; /* Key of the new certificate, if generated locally. */
    gnutls_x509_crq_t request; /* Signing request, if the key stays with the requester. */
    gnutls_x509_crt_t crt;
    struct buf text; /* Contents of the file being read or written. */
    char *made[3];   /* Files created so far; removed if a later step fails. */
    unsigned n_made;
    char **ret_message;
};

static void work_deinit(struct work *w)
{
    if (w->text.size_alloc > 0)
        explicit_bzero(w->text.data, w->text.size_alloc); /* May hold a key. */
    buf_deinit(&w->text);
    gnutls_x509_privkey_deinit(w->ca_key);
    gnutls_x509_crt_deinit(w->ca);
    gnutls_x509_privkey_deinit(w->key);
    gnutls_x509_crq_deinit(w->request);
    gnutls_x509_crt_deinit(w->crt);
    for (unsigned i = 0; i < w->n_made; i++)
        free(w->made[i]);
}

/* Remove the files created so far. An incomplete set is useless and would block a retry. */
static void remove_created_files(struct work *w)
{
    while (w->n_made > 0) {
        char *path = w->made[--w->n_made];
        (void)unlink(path); /* Best effort; the original error is reported. */
        free(path);
    }
}

static int fail(struct work *w, int error, const char *what, const char *why)
{
    struct buf text = BUF_INIT;
    buf_printf(&text, "%s: %s", what, why != NULL ? why : strerror(-error));
    buf_add(&text, "", 1);
    free(*w->ret_message);
    *w->ret_message = (char *)text.data;
    return error;
}

/* Convert a GnuTLS result to 0, or to -EIO with an error message. */
static int must(struct work *w, int rv, const char *what)
{
    return rv >= 0 ? 0 : fail(w, -EIO, what, gnutls_strerror(rv));
}

static char *join(const char *dir, const char *name)
{
    struct buf path = BUF_INIT;
    buf_printf(&path, "%s/%s", dir, name);
    buf_add(&path, "", 1);
    return (char *)path.data;
}

static int file_write(struct work *w, const char *dir, const char *name, mode_t mode)
{
    char *path = join(dir, name);
    int error = 0;
    size_t done = 0;
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, mode);
    if (fd < 0)
        error = -errno;
    else
        w->made[w->n_made++] = xstrdup(path);
    while (error == 0 && done < w->text.size) {
        ssize_t n = write(fd, w->text.data + done, w->text.size - done);
        if (n < 0 && errno != EINTR)
            error = -errno;
        else if (n > 0)
            done += (size_t)n;
    }
    if (fd >= 0 && error == 0 && fsync(fd) < 0)
        error = -errno;
    if (fd >= 0 && close(fd) < 0 && error == 0)
        error = -errno;
    if (error == 0)
        error = durable_file_sync_parent(path);
    if (error < 0)
        (void)fail(w, error, path, NULL);
    free(path);
    return error;
}

static int file_read(struct work *w, const char *dir, const char *name, enum pem_kind kind)
{
    char *path = join(dir, name), *why = NULL;
    w->text.size = 0;
    int error = pem_read(path, kind, &w->text, &why);
    if (error < 0) {
        free(*w->ret_message);
        *w->ret_message = why;
    }
    free(path);
    return error;
}

static int make_dir(struct work *w, const char *dir)
{
    int rv = mkdir(dir, 0755) == 0 ? durable_file_sync_parent(dir) : -errno;
    return rv == 0 || rv == -EEXIST ? 0 : fail(w, rv, dir, NULL);
}

static int make_key(struct work *w, gnutls_x509_privkey_t *ret)
{
    int rv = gnutls_x509_privkey_init(ret);
    if (rv >= 0)
        rv = gnutls_x509_privkey_generate(*ret, GNUTLS_PK_ECDSA,
                                          GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0);
    return must(w, rv, "cannot generate a key");
}

static int set_key(const struct work *w)
{
    gnutls_pubkey_t key;
    if (w->request == NULL)
        return gnutls_x509_crt_set_key(w->crt, w->key);
    int rv = gnutls_pubkey_init(&key);
    if (rv < 0)
        return rv;
    rv = gnutls_pubkey_import_x509_crq(key, w->request, 0);
    if (rv >= 0)
        rv = gnutls_x509_crt_set_pubkey(w->crt, key);
    gnutls_pubkey_deinit(key);
    return rv;
}

/* Create a certificate with the common fields: serial, validity, key, CN and key id. */
static int begin_crt(struct work *w, const char *cn, int64_t lifetime_s)
{
    uint8_t serial[16], id[64];
    size_t id_size = sizeof id;
    time_t now = (time_t)(clock_wall_ns(clock_system()) / NS_PER_S);
    int rv = gnutls_x509_crt_init(&w->crt);
    if (rv >= 0)
        rv = gnutls_x509_crt_set_version(w->crt, 3);
    if (rv >= 0)
        rv = gnutls_rnd(GNUTLS_RND_NONCE, serial, sizeof serial);
    serial[0] = (uint8_t)((serial[0] & 0x7fu) | 1u); /* A positive number without leading zeros. */
    if (rv >= 0)
        rv = gnutls_x509_crt_set_serial(w->crt, serial, sizeof serial);
    if (rv >= 0)
        rv = gnutls_x509_crt_set_activation_time(w->crt, now - CERTIFICATE_SKEW_S);
    if (rv >= 0)
        rv = gnutls_x509_crt_set_expiration_time(w->crt, now + (time_t)lifetime_s);
    if (rv >= 0)
        rv = set_key(w);
    if (rv >= 0)
        rv = gnutls_x509_crt_set_dn_by_oid(w->crt, GNUTLS_OID_X520_COMMON_NAME, 0, cn,
                                           (unsigned)strlen(cn));
    if (rv >= 0)
        rv = gnutls_x509_crt_get_key_id(w->crt, GNUTLS_KEYID_USE_SHA256, id, &id_size);
    if (rv >= 0)
        rv = gnutls_x509_crt_set_subject_key_id(w->crt, id, 20);
    return must(w, rv, "cannot create a certificate");
}

static int put_crt(struct work *w, gnutls_x509_crt_t crt)
{
    gnutls_datum_t d;
    int rv = gnutls_x509_crt_export2(crt, GNUTLS_X509_FMT_PEM, &d);
    if (rv < 0)
        return must(w, rv, "cannot encode a certificate");
    w->text.size = 0;
    buf_add(&w->text, d.data, d.size);
    gnutls_free(d.data);
    return 0;
}

static int put_key(struct work *w, gnutls_x509_privkey_t key)
{
    gnutls_datum_t d;
    int rv = gnutls_x509_privkey_export2_pkcs8(key, GNUTLS_X509_FMT_PEM, NULL, 0, &d);
    if (rv < 0)
        return must(w, rv, "cannot encode a key");
    w->text.size = 0;
    buf_add(&w->text, d.data, d.size);
    explicit_bzero(d.data, d.size);
    gnutls_free(d.data);
    return 0;
}

static int create(struct work *w, const char *dir, unsigned days)
{
    char cn[64];
    uint64_t number = random_system();
    /* A unique name lets the old and new CA be trusted together during rotation. */
    (void)snprintf(cn, sizeof cn, CERTIFICATE_CA_NAME " %08x", (unsigned)(uint32_t)number);
    int rv = make_dir(w, dir);
    if (rv == 0)
        rv = make_key(w, &w->key);
    if (rv == 0)
        rv = begin_crt(w, cn, days * DAY_S);
    if (rv < 0)
        return rv;
    rv = gnutls_x509_crt_set_basic_constraints(w->crt, 1, 0);
    if (rv >= 0)
        rv = gnutls_x509_crt_set_key_usage(w->crt, GNUTLS_KEY_KEY_CERT_SIGN | GNUTLS_KEY_CRL_SIGN);
    if (rv >= 0)
        rv = gnutls_x509_crt_sign2(w->crt, w->crt, w->key, GNUTLS_DIG_SHA256, 0);
    rv = must(w, rv, "cannot create the CA");
    if (rv == 0)
        rv = put_key(w, w->key);
    if (rv == 0)
        rv = file_write(w, dir, "ca.key", 0600);
    if (rv == 0)
        rv = put_crt(w, w->crt);
    return rv == 0 ? file_write(w, dir, "ca.crt", 0644) : rv;
}

int ca_create(const char *dir, unsigned days, char **ret_message)
{
    struct work w = {.ret_message = ret_message};
    char *path = join(dir, "ca.crt");
    int rv = 0;
    *ret_message = NULL;
    if (access(path, F_OK) < 0) {
        rv = create(&w, dir, days);
        if (rv < 0)
            remove_created_files(&w);
        else
            rv = 1;
    }
    free(path);
    work_deinit(&w);
    return rv;
}

static int load_ca(struct work *w, const char *dir)
{
    int rv = file_read(w, dir, "ca.crt", PEM_CERTIFICATE);
    if (rv < 0)
        return rv;
    gnutls_datum_t d = {w->text.data, (unsigned)w->text.size};
    rv = gnutls_x509_crt_init(&w->ca);
    if (rv >= 0)
        rv = gnutls_x509_crt_import(w->ca, &d, GNUTLS_X509_FMT_PEM);
    rv = must(w, rv, "cannot parse ca.crt");
    if (rv == 0)
        rv = file_read(w, dir, "ca.key", PEM_KEY);
    if (rv < 0)
        return rv;
    d = (gnutls_datum_t){w->text.data, (unsigned)w->text.size};
    rv = gnutls_x509_privkey_init(&w->ca_key);
    if (rv >= 0)
        rv = gnutls_x509_privkey_import2(w->ca_key, &d, GNUTLS_X509_FMT_PEM, NULL, 0);
    return must(w, rv, "cannot parse ca.key");
}

static int add_name(struct work *w, const char *name)
{
    uint8_t ip[16];
    if (inet_pton(AF_INET, name, ip) == 1)
        return gnutls_x509_crt_set_subject_alt_name(w->crt, GNUTLS_SAN_IPADDRESS, ip, 4,
                                                    GNUTLS_FSAN_APPEND);
    if (inet_pton(AF_INET6, name, ip) == 1)
        return gnutls_x509_crt_set_subject_alt_name(w->crt, GNUTLS_SAN_IPADDRESS, ip, 16,
                                                    GNUTLS_FSAN_APPEND);
    return gnutls_x509_crt_set_subject_alt_name(w->crt, GNUTLS_SAN_DNSNAME, name,
                                                (unsigned)strlen(name), GNUTLS_FSAN_APPEND);
}

static int
sign(struct work *w, const struct identity *identity, const char *const *names, int64_t lifetime_s)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    uint8_t id[64];
    size_t id_size = sizeof id;
    (void)identity_format(identity, uri);
    int rv = begin_crt(w, strchr(uri, ':') + 1, lifetime_s);
    if (rv < 0)
        return rv;
    rv = gnutls_x509_crt_set_subject_alt_name(w->crt, GNUTLS_SAN_URI, uri, (unsigned)strlen(uri),
                                              GNUTLS_FSAN_SET);
    for (; rv >= 0 && names != NULL && *names != NULL; names++)
        rv = add_name(w, *names);
    if (rv >= 0 && gnutls_x509_crt_get_subject_key_id(w->ca, id, &id_size, NULL) >= 0)
        rv = gnutls_x509_crt_set_authority_key_id(w->crt, id, id_size);
    if (rv >= 0)
        rv = gnutls_x509_crt_set_basic_constraints(w->crt, 0, -1);
    if (rv >= 0)
        rv = gnutls_x509_crt_set_key_usage(w->crt, GNUTLS_KEY_DIGITAL_SIGNATURE);
    if (rv >= 0)
        rv = gnutls_x509_crt_set_key_purpose_oid(w->crt, GNUTLS_KP_TLS_WWW_SERVER, 0);
    if (rv >= 0)
        rv = gnutls_x509_crt_set_key_purpose_oid(w->crt, GNUTLS_KP_TLS_WWW_CLIENT, 0);
    if (rv >= 0)
        rv = gnutls_x509_crt_sign2(w->crt, w->ca, w->ca_key, GNUTLS_DIG_SHA256, 0);
    return must(w, rv, "cannot sign a certificate");
}

/* Put all certificates of DIR/ca.crt in w->text. There are two during a CA rotation. */
static int put_bundle(struct work *w, const char *dir)
{
    int rv = file_read(w, dir, "ca.crt", PEM_CERTIFICATE);
    if (rv < 0)
        return rv;
    char *bundle = xasprintf("%.*s", (int)w->text.size, (const char *)w->text.data), *pem;
    w->text.size = 0;
    for (unsigned i = 0; (pem = certificate_bundle_get(bundle, i)) != NULL; i++) {
        buf_add(&w->text, pem, strlen(pem));
        free(pem);
    }
    free(bundle);
    return w->text.size > 0 ? 0 : put_crt(w, w->ca);
}

static int issue(struct work *w,
                 const char *dir,
                 const struct identity *identity,
                 const char *const *names,
                 unsigned days,
                 const char *out)
{
    int64_t lifetime_s = days == CA_DAYS_DEFAULT ? ca_lifetime_s(dir) : days * DAY_S;
    if (days == CA_DAYS_DEFAULT && lifetime_s == 0)
        lifetime_s = CERTIFICATE_LIFETIME_S;
    int rv = load_ca(w, dir);
    if (rv == 0)
        rv = make_key(w, &w->key);
    if (rv == 0)
        rv = sign(w, identity, names, lifetime_s);
    if (rv == 0)
        rv = make_dir(w, out);
    if (rv == 0)
        rv = put_key(w, w->key);
    if (rv == 0)
        /* Write the key first, so that an existing key causes EEXIST before any other file is
         * written. */
        rv = file_write(w, out, "tls.key", 0600);
    if (rv == 0)
        rv = put_crt(w, w->crt);
    if (rv == 0)
        rv = file_write(w, out, "tls.crt", 0644);
    if (rv == 0)
        rv = put_bundle(w, dir);
    return rv == 0 ? file_write(w, out, "ca.crt", 0644) : rv;
}

int ca_issue(const char *dir,
             const struct identity *identity,
             const char *const *names,
             unsigned days,
             const char *out,
             char **ret_message)
{
    struct work w = {.ret_message = ret_message};
    *ret_message = NULL;
    int rv = issue(&w, dir, identity, names, days, out);
    if (rv == -EEXIST) {
        char *cause = *ret_message;
        *ret_message = xasprintf(
            "cannot issue the certificate: %s; to renew it, move %s away and run the command again",
            cause, out);
        free(cause);
    }
    if (rv < 0)
        remove_created_files(&w);
    work_deinit(&w);
    return rv;
}

/* ---- Certificate signing requests -------------------------------------------------------- */

static int load_request(struct work *w, struct bytes text)
{
    gnutls_datum_t d = {(unsigned char *)(uintptr_t)text.data, (unsigned)text.size};
    unsigned bits = 0;
    int rv = gnutls_x509_crq_init(&w->request);
    if (rv >= 0)
        rv = gnutls_x509_crq_import(w->request, &d, GNUTLS_X509_FMT_PEM);
    if (rv >= 0)
        rv = gnutls_x509_crq_verify(w->request, 0); /* Proves possession of the private key. */
    if (rv >= 0 &&
        (gnutls_x509_crq_get_pk_algorithm(w->request, &bits) != GNUTLS_PK_ECDSA || bits != 256))
        return fail(w, -EINVAL, "invalid certificate signing request", "the key must be EC P-256");
    return must(w, rv, "invalid certificate signing request");
}

char *ca_request_key(struct bytes request, char **ret_message)
{
    struct work w = {.ret_message = ret_message};
    uint8_t id[32];
    size_t size = sizeof id;
    *ret_message = NULL;
    int rv = load_request(&w, request);
    if (rv == 0)
        rv = must(&w, gnutls_x509_crq_get_key_id(w.request, GNUTLS_KEYID_USE_SHA256, id, &size),
                  "invalid certificate signing request");
    char *key = rv == 0 ? xcalloc(1, 2 * sizeof id + 1) : NULL;
    for (size_t i = 0; key != NULL && i < size; i++)
        (void)snprintf(key + 2 * i, 3, "%02x", id[i]);
    work_deinit(&w);
    return key;
}

/* Read DIR/tls.crt, if it exists, into w->text.
 * Return: 1 if it is for the request's key; 0 if it is missing; -EEXIST, without a message, if it
 * is for another key; another negative errno. */
static int find_issued(struct work *w, const char *dir)
{
    uint8_t a[32], b[32];
    size_t n_a = sizeof a, n_b = sizeof b;
    gnutls_x509_crt_t crt;
    char *path = join(dir, "tls.crt");
    int rv = access(path, F_OK) < 0 ? 0 : 1;
    free(path);
    if (rv == 0)
        return 0;
    rv = file_read(w, dir, "tls.crt", PEM_CERTIFICATE);
    if (rv < 0)
        return rv;
    gnutls_datum_t d = {w->text.data, (unsigned)w->text.size};
    rv = gnutls_x509_crt_init(&crt);
    if (rv < 0)
        return must(w, rv, "cannot parse a certificate");
    rv = gnutls_x509_crt_import(crt, &d, GNUTLS_X509_FMT_PEM);
    if (rv >= 0)
        rv = gnutls_x509_crt_get_key_id(crt, GNUTLS_KEYID_USE_SHA256, a, &n_a);
    if (rv >= 0)
        rv = gnutls_x509_crq_get_key_id(w->request, GNUTLS_KEYID_USE_SHA256, b, &n_b);
    gnutls_x509_crt_deinit(crt);
    rv = must(w, rv, "cannot parse a certificate");
    if (rv < 0)
        return rv;
    return n_a == n_b && memcmp(a, b, n_a) == 0 ? 1 : -EEXIST;
}

int64_t ca_lifetime_s(const char *dir)
{
    struct buf text = BUF_INIT;
    char *path = join(dir, CA_LIFETIME_FILE);
    int rv = text_file_read(path, 32, &text);
    buf_add(&text, "", 1);
    int64_t lifetime_s = rv == 0 ? strtoll((const char *)text.data, NULL, 10) : 0;
    buf_deinit(&text);
    free(path);
    return lifetime_s > 0 && lifetime_s <= 36500 * DAY_S ? lifetime_s : 0;
}

/* Return the contents of a PEM file as a string, or NULL with an error message. */
static char *read_string(struct work *w, const char *dir, const char *name, enum pem_kind kind)
{
    return file_read(w, dir, name, kind) < 0
               ? NULL
               : xasprintf("%.*s", (int)w->text.size, (const char *)w->text.data);
}

/* Renew the recorded certificate in w->text if it has expired or another CA now signs. */
static int refresh_issued(struct work *w, const char *dir)
{
    struct certificate old;
    int64_t now_s = (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
    char *pem = xasprintf("%.*s", (int)w->text.size, (const char *)w->text.data);
    char *bundle = read_string(w, dir, "ca.crt", PEM_CERTIFICATE);
    if (certificate_parse(pem, &old) == 0 &&
        (old.expires_s < now_s || certificate_issuer(pem, bundle) != 0)) {
        char *key = read_string(w, dir, "ca.key", PEM_KEY);
        char *renewed = certificate_renew(pem, bundle, key, now_s);
        if (key != NULL)
            explicit_bzero(key, strlen(key));
        free(key);
        free(pem);
        pem = renewed;
    }
    free(bundle);
    if (pem == NULL)
        return fail(w, -EIO, dir, "cannot renew the certificate with this CA");
    w->text.size = 0;
    buf_add(&w->text, pem, strlen(pem));
    free(pem);
    return 0;
}

static int issue_for(struct work *w,
                     const char *dir,
                     const struct identity *identity,
                     const char *const *names,
                     unsigned days,
                     const char *out)
{
    int rv = find_issued(w, out);
    int64_t lifetime_s = ca_lifetime_s(dir);
    if (rv > 0 && names == NULL)
        return refresh_issued(w, dir);
    if (rv == -EEXIST)
        return fail(w, rv, out, "a certificate with that name was already issued for another key");
    if (rv >= 0)
        rv = load_ca(w, dir);
    if (rv == 0)
        rv = sign(w, identity, names, lifetime_s > 0 ? lifetime_s : days * DAY_S);
    if (rv == 0)
        rv = make_dir(w, out);
    if (rv == 0)
        rv = put_crt(w, w->crt);
    if (rv < 0)
        return rv;
    char *path = join(out, "tls.crt");
    rv = durable_file_replace(path, buf_bytes(&w->text), 0644, NULL);
    if (rv < 0)
        (void)fail(w, rv, path, NULL);
    free(path);
    return rv;
}

int ca_sign(const char *dir,
            const struct identity *identity,
            const char *const *names,
            struct bytes request,
            unsigned days,
            struct buf *ret_crt,
            char **ret_message)
{
    struct work w = {.ret_message = ret_message};
    char *out = xasprintf("%s/%s-%s", dir, identity_kind_name(identity->kind), identity->name);
    *ret_message = NULL;
    int rv = load_request(&w, request);
    if (rv == 0)
        rv = issue_for(&w, dir, identity, names, days, out);
    if (rv < 0)
        remove_created_files(&w);
    else
        buf_add(ret_crt, w.text.data, w.text.size);
    free(out);
    work_deinit(&w);
    return rv;
}

int ca_read(const char *dir, struct buf *ret_crt, char **ret_message)
{
    char *path = join(dir, "ca.crt");
    int rv = pem_read(path, PEM_CERTIFICATE, ret_crt, ret_message);
    free(path);
    return rv;
}

int ca_find(const char *dir, enum identity_kind kind, struct bytes request, struct identity *ret)
{
    char *ignored = NULL;
    struct work w = {.ret_message = &ignored};
    const char *prefix = identity_kind_name(kind);
    size_t size = strlen(prefix);
    DIR *list = load_request(&w, request) == 0 ? opendir(dir) : NULL;
    const struct dirent *entry;
    bool found = false;
    while (list != NULL && !found && (entry = readdir(list)) != NULL) {
        if (strncmp(entry->d_name, prefix, size) != 0 || entry->d_name[size] != '-')
            continue;
        char *sub = join(dir, entry->d_name);
        char *uri = xasprintf(IDENTITY_SCHEME "%s/%s", prefix, entry->d_name + size + 1);
        found = find_issued(&w, sub) == 1 && identity_parse(bytes_str(uri), ret) == 0;
        free(uri);
        free(sub);
    }
    if (list != NULL)
        (void)closedir(list);
    free(ignored);
    work_deinit(&w);
    return found ? 0 : -ENOENT;
}

int ca_request(const char *key_path, struct buf *ret_request, char **ret_message)
{
    struct work w = {.ret_message = ret_message};
    char *dir = xstrdup(key_path), *name = strrchr(dir, '/');
    gnutls_datum_t d = {NULL, 0};
    *ret_message = NULL;
    *name++ = '\0'; /* key_path must contain a slash, so `name` is not NULL. */
    int rv = 0;
    if (access(key_path, F_OK) == 0) {
        rv = file_read(&w, dir, name, PEM_KEY);
        d = (gnutls_datum_t){w.text.data, (unsigned)w.text.size};
        if (rv == 0)
            rv = must(&w, gnutls_x509_privkey_init(&w.key), key_path);
        if (rv == 0)
            rv = must(&w, gnutls_x509_privkey_import2(w.key, &d, GNUTLS_X509_FMT_PEM, NULL, 0),
                      key_path);
    } else {
        rv = make_key(&w, &w.key);
        if (rv == 0)
            rv = put_key(&w, w.key);
        if (rv == 0)
            rv = file_write(&w, dir, name, 0600);
    }
    if (rv == 0)
        rv = must(&w, gnutls_x509_crq_init(&w.request), "cannot create a signing request");
    if (rv == 0)
        rv = must(&w, gnutls_x509_crq_set_version(w.request, 1), "cannot create a signing request");
    if (rv == 0)
        rv = must(&w, gnutls_x509_crq_set_key(w.request, w.key), "cannot create a signing request");
    if (rv == 0)
        rv = must(&w, gnutls_x509_crq_sign2(w.request, w.key, GNUTLS_DIG_SHA256, 0),
                  "cannot create a signing request");
    if (rv == 0)
        rv = must(&w, gnutls_x509_crq_export2(w.request, GNUTLS_X509_FMT_PEM, &d),
                  "cannot create a signing request");
    if (rv == 0) {
        buf_add(ret_request, d.data, d.size);
        gnutls_free(d.data);
    }
    free(dir);
    work_deinit(&w);
    return rv;
}
