#include "tools/gateway/core/certificate.h"

#include "raftstore/base/buf.h"
#include "raftstore/tls/pem.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <stdio.h>
#include <stdlib.h>

#define CHAIN_MAX 16u

struct pair {
    struct pair *next; /* The previously loaded certificate and key. */
    gnutls_pcert_st certs[CHAIN_MAX];
    unsigned n_certs;
    gnutls_privkey_t key;
    struct tls_validity validity;
};

/* The current certificate and key.  Global because libmicrohttpd's certificate callback has no user
 * argument. */
static struct pair *newest;

static void pair_free(struct pair *p)
{
    for (unsigned i = 0; i < p->n_certs; i++)
        gnutls_pcert_deinit(&p->certs[i]);
    if (p->key != NULL)
        gnutls_privkey_deinit(p->key);
    free(p);
}

static int import_pair(struct pair *p, const struct pem_pair *files)
{
    int rv = gnutls_privkey_init(&p->key);
    if (rv == 0)
        rv = gnutls_privkey_import_x509(p->key, files->key, GNUTLS_PRIVKEY_IMPORT_COPY);
    for (unsigned i = 0; rv == 0 && i < files->n_chain && i < CHAIN_MAX; i++) {
        rv = gnutls_pcert_import_x509(&p->certs[i], files->chain[i], 0);
        p->n_certs += rv == 0;
    }
    return rv;
}

int certificate_load(const char *cert, const char *key, char **ret_message)
{
    struct pem_pair files;
    int rv = pem_pair_load(cert, key, &files, ret_message);
    if (rv < 0)
        return rv;
    struct pair *p = xcalloc(1, sizeof *p);
    int error = import_pair(p, &files);
    p->validity = tls_chain_validity(&files);
    pem_pair_deinit(&files);
    if (error < 0) {
        *ret_message = xasprintf("%s: %s", cert, gnutls_strerror(error));
        pair_free(p);
        return -EINVAL;
    }
    p->next = newest;
    newest = p;
    return 0;
}

struct tls_validity certificate_validity(void)
{
    return newest != NULL ? newest->validity : (struct tls_validity){0};
}

void certificate_free_all(void)
{
    while (newest != NULL) {
        struct pair *p = newest;
        newest = p->next;
        pair_free(p);
    }
}

int certificate_retrieve(gnutls_session_t session,
                         const struct gnutls_cert_retr_st *info,
                         gnutls_pcert_st **ret_certs,
                         unsigned *ret_n_certs,
                         gnutls_ocsp_data_st **ret_ocsp,
                         unsigned *ret_n_ocsp,
                         gnutls_privkey_t *ret_key,
                         unsigned *ret_flags)
{
    (void)session;
    (void)info;
    if (newest == NULL)
        return -1;
    *ret_certs = newest->certs;
    *ret_n_certs = newest->n_certs;
    *ret_ocsp = NULL;
    *ret_n_ocsp = 0;
    *ret_key = newest->key;
    *ret_flags = 0; /* GnuTLS must not free the certificates or the key. */
    return 0;
}
