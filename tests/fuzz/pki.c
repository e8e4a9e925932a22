#include "tests/fuzz/pki.h"

#include "raftstore/base/clock.h"
#include "raftstore/base/text_file.h"
#include "tests/fuzz/fuzz.h"
#include "tools/cli/setup/cert/ca.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>

#define FILE_BYTES_MAX 65536u
#define OPEN_DIRS_MAX  8

static struct pki pki;

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st;
    (void)type;
    (void)at;
    return remove(path);
}

static void remove_directory(void)
{
    (void)nftw(pki.dir, remove_entry, OPEN_DIRS_MAX, FTW_DEPTH | FTW_PHYS);
}

static int remove_nested(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st;
    return at->level > (type == FTW_DP ? 0 : 1) ? remove(path) : 0;
}

void pki_reset_ca(void)
{
    char *ca = xasprintf("%s/ca", pki_get()->dir);
    fuzz_require(nftw(ca, remove_nested, OPEN_DIRS_MAX, FTW_DEPTH | FTW_PHYS) == 0,
                 "cannot clean %s", ca);
    free(ca);
}

static char *read_text(const char *dir, const char *name)
{
    struct buf text = BUF_INIT;
    char *path = xasprintf("%s/%s", dir, name);
    fuzz_require(text_file_read(path, FILE_BYTES_MAX, &text) == 0, "cannot read %s", path);
    buf_add(&text, "", 1);
    free(path);
    return (char *)text.data;
}

static void issue(const char *ca, unsigned host)
{
    static const struct identity identities[PKI_HOSTS] = {
        [PKI_MEMBER] = {IDENTITY_NODE, 1, "1"},     [PKI_OTHER_NODE] = {IDENTITY_NODE, 2, "2"},
        [PKI_MOUNT] = {IDENTITY_MOUNT, 0, "m"},     [PKI_GATEWAY] = {IDENTITY_GATEWAY, 0, "g"},
        [PKI_ADMIN] = {IDENTITY_CLIENT, 0, "root"},
    };
    char *dir = xasprintf("%s/tls%u", pki.dir, host), *why = NULL;
    int rv = ca_issue(ca, &identities[host], NULL, CA_DAYS_DEFAULT, dir, &why);
    fuzz_require(rv == 0, "%s", why);
    pki.pem[host] = read_text(dir, "tls.crt");
    rv = certificate_parse(pki.pem[host], &pki.parsed[host]);
    fuzz_require(rv == 0, "cannot parse the certificate in %s", dir);
    free(dir);
}

static void set_up_member(const char *ca)
{
    pki.member_dir = xasprintf("%s/tls%d", pki.dir, PKI_MEMBER);
    char *trust = read_text(ca, "ca.crt"), *key = read_text(ca, "ca.key"), *why = NULL;
    char *path = xasprintf("%s/" CERTIFICATE_AUTHORITY_FILE, pki.member_dir);
    json_t *o = json_pack("{s:i, s:s, s:s}", "generation", 1, "trust", trust, "key", key);
    fuzz_require(json_dump_file(o, path, 0) == 0, "cannot write %s", path);
    fuzz_require(tls_context_load(pki.member_dir, &pki.member_tls, &why) == 0, "%s", why);
    json_decref(o);
    free(path);
    free(key);
    free(trust);
}

const struct pki *pki_get(void)
{
    if (pki.dir != NULL)
        return &pki;
    const char *tmp = getenv("TMPDIR");
    pki.dir = xasprintf("%s/holdfast-fuzz-XXXXXX", tmp != NULL ? tmp : "/tmp");
    fuzz_require(mkdtemp(pki.dir) != NULL, "cannot create %s", pki.dir);
    (void)atexit(remove_directory);
    char *ca = xasprintf("%s/ca", pki.dir), *key = xasprintf("%s/new.key", pki.dir), *why = NULL;
    fuzz_require(ca_create(ca, 3650, &why) == 1, "%s", why);
    fuzz_require(ca_request(key, &pki.signing_request, &why) == 0, "%s", why);
    for (unsigned host = 0; host < PKI_HOSTS; host++)
        issue(ca, host);
    set_up_member(ca);
    free(key);
    free(ca);
    return &pki;
}

static void add_escaped(struct buf *out, struct bytes pem)
{
    const char *text = pem.data;
    for (size_t i = 0; i < pem.size; i++) {
        if (text[i] == '\n')
            buf_add(out, "\\n", 2);
        else
            buf_add(out, &text[i], 1);
    }
}

/* Return false if `name` is not that of a placeholder. */
static bool add_placeholder(struct buf *out, char name)
{
    const struct pki *p = pki_get();
    if (name >= '0' && name < '0' + PKI_HOSTS)
        add_escaped(out, bytes_str(p->pem[name - '0']));
    else if (name == 'r')
        add_escaped(out, buf_bytes(&p->signing_request));
    else if (name == 't')
        buf_printf(out, "%lld", (long long)(clock_wall_ns(clock_system()) / NS_PER_S));
    else
        return false;
    return true;
}

void pki_expand(struct bytes input, struct buf *out)
{
    const char *text = input.data;
    for (size_t i = 0; i < input.size; i++) {
        if (text[i] == '$' && i + 1 < input.size && add_placeholder(out, text[i + 1]))
            i++;
        else
            buf_add(out, &text[i], 1);
    }
}
