#include "tools/cli/setup/join/exchange.h"

#include "raftstore/base/clock.h"
#include "raftstore/tls/pem.h"
#include "raftstore/tls/tls_impl.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>

#include <gnutls/crypto.h>

#define ALPN       "holdfast-join/1"
#define PRIORITIES "NORMAL:-VERS-ALL:+VERS-TLS1.3"

struct exchange {
    int fd;
    gnutls_session_t gnutls;
    gnutls_certificate_credentials_t credentials;
    uint64_t end_mono_ns;
    const uint8_t *fingerprint; /* Client: expected fingerprint of the CA. */
    struct buf *ca;             /* Client: receives the CA certificate once it is verified. */
    const char *refusal;        /* Reason for rejecting the server's certificate, or NULL. */
};

void exchange_digest(struct bytes data, uint8_t ret_digest[32])
{
    if (gnutls_hash_fast(GNUTLS_DIG_SHA256, data.data, data.size, ret_digest) < 0)
        abort(); /* GnuTLS always provides SHA-256. */
}

static bool matches_fingerprint(const gnutls_datum_t *der,
                                const uint8_t fingerprint[FINGERPRINT_BYTES])
{
    uint8_t digest[32];
    exchange_digest(bytes_of(der->data, der->size), digest);
    return memcmp(digest, fingerprint, FINGERPRINT_BYTES) == 0;
}

static int load_ca(const char *path, gnutls_x509_crt_t *ret, char **ret_message)
{
    struct buf text = BUF_INIT;
    int rv = pem_read(path, PEM_CERTIFICATE, &text, ret_message);
    if (rv == 0) {
        gnutls_datum_t d = {text.data, (unsigned)text.size};
        int error = gnutls_x509_crt_init(ret);
        if (error == 0 && (error = gnutls_x509_crt_import(*ret, &d, GNUTLS_X509_FMT_PEM)) < 0)
            gnutls_x509_crt_deinit(*ret);
        if (error < 0) {
            *ret_message = xasprintf("%s: %s", path, gnutls_strerror(error));
            rv = -EINVAL;
        }
    }
    buf_deinit(&text);
    return rv;
}

int exchange_fingerprint(const char *path,
                         uint8_t ret_fingerprint[FINGERPRINT_BYTES],
                         char **ret_message)
{
    uint8_t digest[32];
    gnutls_x509_crt_t crt = NULL;
    gnutls_datum_t der;
    int rv = load_ca(path, &crt, ret_message);
    if (rv < 0)
        return rv;
    if (gnutls_x509_crt_export2(crt, GNUTLS_X509_FMT_DER, &der) < 0)
        abort(); /* A certificate that was just parsed can be exported. */
    exchange_digest(bytes_of(der.data, der.size), digest);
    memcpy(ret_fingerprint, digest, FINGERPRINT_BYTES);
    gnutls_free(der.data);
    gnutls_x509_crt_deinit(crt);
    return 0;
}

/* ---- The session ----------------------------------------------------------------------------- */

static void free_exchange(struct exchange *x)
{
    if (x->gnutls != NULL)
        gnutls_deinit(x->gnutls);
    if (x->credentials != NULL)
        gnutls_certificate_free_credentials(x->credentials);
    free(x);
}

static void set_deadline(struct exchange *x, unsigned timeout_ms)
{
    x->end_mono_ns = clock_mono_ns(clock_system()) + timeout_ms * NS_PER_MS;
}

/* Handle a GnuTLS error, waiting for the socket if it is GNUTLS_E_AGAIN.
 * Return: 0 to retry, or a negative errno with an error message. */
static int wait_on(struct exchange *x, int error, char **ret_message)
{
    uint64_t now = clock_mono_ns(clock_system());
    short events = gnutls_record_get_direction(x->gnutls) != 0 ? POLLOUT : POLLIN;
    struct pollfd p = {.fd = x->fd, .events = events};
    if (error != GNUTLS_E_AGAIN && gnutls_error_is_fatal(error) == 0)
        return 0;
    if (error == GNUTLS_E_AGAIN) {
        int n =
            now < x->end_mono_ns ? poll(&p, 1, (int)((x->end_mono_ns - now) / NS_PER_MS) + 1) : 0;
        if (n > 0 || (n < 0 && errno == EINTR))
            return 0;
        *ret_message = xstrdup("timed out waiting for a response");
        return -ETIMEDOUT;
    }
    if (x->refusal != NULL) {
        *ret_message = xstrdup(x->refusal);
        return -EACCES;
    }
    *ret_message = xstrdup(gnutls_strerror(error));
    return -EPROTO;
}

static int begin(struct exchange *x, unsigned role, char **ret_message)
{
    static const gnutls_datum_t alpn = {(unsigned char *)(uintptr_t)ALPN, sizeof ALPN - 1};
    int rv = gnutls_init(&x->gnutls, role | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL | GNUTLS_NO_TICKETS);
    if (rv >= 0)
        rv = gnutls_priority_set_direct(x->gnutls, PRIORITIES, NULL);
    if (rv >= 0)
        rv = gnutls_credentials_set(x->gnutls, GNUTLS_CRD_CERTIFICATE, x->credentials);
    if (rv >= 0)
        rv = gnutls_alpn_set_protocols(x->gnutls, &alpn, 1, GNUTLS_ALPN_MANDATORY);
    if (rv < 0 || fcntl(x->fd, F_SETFL, fcntl(x->fd, F_GETFL) | O_NONBLOCK) < 0) {
        *ret_message = xasprintf("cannot set up TLS: %s", gnutls_strerror(rv));
        return -EPROTO;
    }
    gnutls_session_set_ptr(x->gnutls, x);
    gnutls_transport_set_int(x->gnutls, x->fd);
    /* wait_on() enforces the deadline. */
    gnutls_handshake_set_timeout(x->gnutls, GNUTLS_INDEFINITE_TIMEOUT);
    for (;;) {
        rv = gnutls_handshake(x->gnutls);
        if (rv == GNUTLS_E_SUCCESS)
            return 0;
        rv = wait_on(x, rv, ret_message);
        if (rv < 0)
            return rv;
    }
}

static int send_text(struct exchange *x, struct bytes text, char **ret_message)
{
    const uint8_t *at = text.data;
    size_t left = text.size;
    while (left > 0) {
        ssize_t n = gnutls_record_send(x->gnutls, at, left);
        int rv = n < 0 ? wait_on(x, (int)n, ret_message) : 0;
        if (rv < 0)
            return rv;
        at += n > 0 ? n : 0;
        left -= n > 0 ? (size_t)n : 0;
    }
    for (;;) {
        int rv = gnutls_bye(x->gnutls, GNUTLS_SHUT_WR);
        if (rv == GNUTLS_E_SUCCESS)
            return 0;
        rv = wait_on(x, rv, ret_message);
        if (rv < 0)
            return rv;
    }
}

static int receive_text(struct exchange *x, size_t bytes_max, struct buf *ret, char **ret_message)
{
    size_t before = ret->size;
    for (;;) {
        uint8_t *to = buf_reserve(ret, 4096);
        ssize_t n = gnutls_record_recv(x->gnutls, to, 4096);
        if (n == 0)
            return 0;
        int rv = n < 0 ? wait_on(x, (int)n, ret_message) : 0;
        if (rv < 0)
            return rv;
        ret->size += n > 0 ? (size_t)n : 0;
        if (ret->size - before > bytes_max) {
            *ret_message = xstrdup("the peer's message is too large");
            return -EPROTO;
        }
    }
}

/* ---- The client ------------------------------------------------------------------------------ */

/* Return true if the certificate is a node certificate issued by this CA. */
static bool is_node_of(const gnutls_datum_t *der, const gnutls_datum_t *ca_der)
{
    gnutls_x509_crt_t crt = NULL, ca = NULL;
    struct identity identity = {0};
    unsigned status = 1;
    bool good = gnutls_x509_crt_init(&crt) == 0 && gnutls_x509_crt_init(&ca) == 0 &&
                gnutls_x509_crt_import(crt, der, GNUTLS_X509_FMT_DER) == 0 &&
                gnutls_x509_crt_import(ca, ca_der, GNUTLS_X509_FMT_DER) == 0 &&
                gnutls_x509_crt_list_verify(&crt, 1, &ca, 1, NULL, 0,
                                            GNUTLS_VERIFY_DISABLE_TIME_CHECKS |
                                                GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS,
                                            &status) == 0 &&
                status == 0 && tls_certificate_identity(crt, &identity) == 0 &&
                identity.kind == IDENTITY_NODE;
    gnutls_x509_crt_deinit(crt);
    gnutls_x509_crt_deinit(ca);
    return good;
}

static int verify_server(gnutls_session_t gnutls)
{
    struct exchange *x = gnutls_session_get_ptr(gnutls);
    gnutls_datum_t text;
    unsigned n = 0;
    const gnutls_datum_t *list = gnutls_certificate_get_peers(gnutls, &n);
    if (n < 2 || !matches_fingerprint(&list[n - 1], x->fingerprint)) {
        x->refusal =
            "the server belongs to another cluster, or a CA rotation has ended the join token";
        return -1;
    }
    if (!is_node_of(&list[0], &list[n - 1])) {
        x->refusal = "the server did not present a valid node certificate";
        return -1;
    }
    if (gnutls_pem_base64_encode2("CERTIFICATE", &list[n - 1], &text) < 0)
        return -1;
    buf_add(x->ca, text.data, text.size);
    gnutls_free(text.data);
    return 0;
}

int exchange_request(int fd,
                     const uint8_t fingerprint[FINGERPRINT_BYTES],
                     struct bytes request,
                     unsigned timeout_ms,
                     struct buf *ret_response,
                     struct buf *ret_ca,
                     char **ret_message)
{
    struct exchange *x = xcalloc(1, sizeof *x);
    x->fd = fd;
    x->fingerprint = fingerprint;
    x->ca = ret_ca;
    set_deadline(x, timeout_ms);
    if (gnutls_certificate_allocate_credentials(&x->credentials) < 0)
        abort(); /* Out of memory. */
    gnutls_certificate_set_verify_function(x->credentials, verify_server);
    int rv = begin(x, GNUTLS_CLIENT, ret_message);
    if (rv == 0)
        rv = send_text(x, request, ret_message);
    if (rv == 0)
        rv = receive_text(x, EXCHANGE_RESPONSE_BYTES_MAX, ret_response, ret_message);
    free_exchange(x);
    return rv;
}

/* ---- The server ------------------------------------------------------------------------------ */

/* Load the server's chain: the node certificate followed by the CA certificate. */
static int load_chain(struct exchange *x, const char *node_dir, const char *ca, char **ret_message)
{
    struct pem_pair own;
    gnutls_x509_crt_t chain[2];
    char *crt = xasprintf("%s/tls.crt", node_dir), *key = xasprintf("%s/tls.key", node_dir);
    int rv = pem_pair_load(crt, key, &own, ret_message);
    free(crt);
    free(key);
    if (rv < 0)
        return rv;
    rv = load_ca(ca, &chain[1], ret_message);
    if (rv == 0) {
        chain[0] = own.chain[0];
        int error = gnutls_certificate_set_x509_key(x->credentials, chain, 2, own.key);
        gnutls_x509_crt_deinit(chain[1]);
        if (error < 0) {
            *ret_message = xasprintf("%s and %s do not form a valid certificate chain: %s",
                                     node_dir, ca, gnutls_strerror(error));
            rv = -EINVAL;
        }
    }
    pem_pair_deinit(&own);
    return rv;
}

int exchange_accept(int fd,
                    const char *node_dir,
                    const char *ca,
                    unsigned timeout_ms,
                    struct exchange **ret,
                    struct buf *ret_request,
                    char **ret_message)
{
    struct exchange *x = xcalloc(1, sizeof *x);
    x->fd = fd;
    set_deadline(x, timeout_ms);
    if (gnutls_certificate_allocate_credentials(&x->credentials) < 0)
        abort(); /* Out of memory. */
    int rv = load_chain(x, node_dir, ca, ret_message);
    if (rv == 0)
        rv = begin(x, GNUTLS_SERVER, ret_message);
    if (rv == 0)
        rv = receive_text(x, EXCHANGE_REQUEST_BYTES_MAX, ret_request, ret_message);
    if (rv == 0)
        *ret = x;
    else
        free_exchange(x);
    return rv;
}

int exchange_respond(struct exchange *x, struct bytes response, unsigned timeout_ms)
{
    char *message = NULL;
    set_deadline(x, timeout_ms);
    int rv = send_text(x, response, &message);
    free(message);
    free_exchange(x);
    return rv;
}
