/* Reads and replaces this host's certificate files and the node's copy of the CA. */
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/join/admission.h"

#include "raftstore/base/durable_file.h"
#include "raftstore/base/text_file.h"
#include "tools/cli/setup/cert/ca.h"

#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_BYTES_MAX (1024u * 1024u)

int64_t cert_now_s(void)
{
    return (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
}

char *cert_read(const char *dir, const char *name)
{
    struct buf text = BUF_INIT;
    char *path = xasprintf("%s/%s", dir, name);
    if (text_file_read(path, FILE_BYTES_MAX, &text) == 0 && text_file_clean(&text) == NULL)
        buf_add(&text, "", 1);
    else
        buf_deinit(&text);
    free(path);
    return (char *)text.data;
}

json_t *cert_read_json(const char *dir, const char *name)
{
    char *text = cert_read(dir, name);
    json_t *o = text != NULL ? json_loads(text, 0, NULL) : NULL;
    free(text);
    return o;
}

const char *cert_string(const json_t *o, const char *name)
{
    const char *text = json_string_value(json_object_get(o, name));
    return text != NULL ? text : "";
}

json_int_t cert_integer(const json_t *o, const char *name)
{
    return json_integer_value(json_object_get(o, name));
}

static int fail_write(const char *path, int error)
{
    return cli_fail(EXIT_CANT_WRITE, "cannot write %s: %s", path, strerror(-error));
}

int cert_write(const char *dir, const char *name, const char *text, mode_t mode)
{
    char *old = cert_read(dir, name), *path = xasprintf("%s/%s", dir, name);
    int rv = 0;
    if (old == NULL || strcmp(old, text) != 0)
        rv = durable_file_replace(path, bytes_str(text), mode, NULL);
    int code = rv == 0 ? EXIT_DONE : fail_write(path, rv);
    free(path);
    free(old);
    return code;
}

unsigned cert_dirs(const struct cli *cli, const char *ret[CERT_DIRS_MAX])
{
    static const char *const all[CERT_DIRS_MAX] = {HOST_NODE_TLS, HOST_MOUNT_TLS, HOST_ROOT_TLS,
                                                   HOST_GATEWAY_TLS};
    struct stat found[CERT_DIRS_MAX];
    unsigned n = 0;
    if (cli->tls_dir != NULL) {
        ret[0] = cli->tls_dir;
        return 1;
    }
    for (unsigned i = 0; i < CERT_DIRS_MAX; i++) {
        char *path = xasprintf("%s/tls.crt", all[i]);
        bool is_new = stat(path, &found[n]) == 0;
        for (unsigned k = 0; k < n && is_new; k++) /* tls-root can be a link to tls. */
            is_new = found[k].st_dev != found[n].st_dev || found[k].st_ino != found[n].st_ino;
        if (is_new)
            ret[n++] = all[i];
        free(path);
    }
    return n;
}

static int held_lock_fd = -1;

int cert_lock(void)
{
    if (held_lock_fd >= 0)
        return -1;
    /* Other users cannot open the file, so they cannot block renewal.  They renew their own
     * directories without the lock. */
    int fd = open(CERT_LOCK_FILE, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0)
        (void)flock(fd, LOCK_EX);
    held_lock_fd = fd;
    return fd;
}

void cert_unlock(int fd)
{
    if (fd == held_lock_fd)
        held_lock_fd = -1;
    if (fd >= 0)
        (void)close(fd);
}

/* Remove the CRLs whose CA is not in `bundle`, because the daemons refuse to load them. */
static int prune_crls(const char *dir, const char *bundle)
{
    char *old = cert_read(dir, "ca.crl"), *path = xasprintf("%s/ca.crl", dir);
    char *kept = old != NULL ? certificate_crls_of(old, bundle) : NULL;
    int code = EXIT_DONE;
    if (kept != NULL && kept[0] != '\0')
        code = cert_write(dir, "ca.crl", kept, 0644);
    else if (kept != NULL && unlink(path) < 0)
        code = fail_write(path, -errno);
    free(kept);
    free(path);
    free(old);
    return code;
}

int cert_write_trust(const char *dir, const char *trust)
{
    struct certificate ca;
    if (certificate_parse(trust, &ca) < 0)
        return cli_fail(EXIT_UNAVAILABLE, "cannot update %s/ca.crt: the node sent no valid CA",
                        dir);
    AUTO_FREE char *old = cert_read(dir, "ca.crt");
    AUTO_FREE char *bundle = certificate_bundle_merge(trust, old);
    RETURN_IF_FAILED(prune_crls(dir, bundle));
    return cert_write(dir, "ca.crt", bundle, 0644);
}

json_t *cert_authority_read(void)
{
    return cert_read_json(HOST_NODE_TLS, CERTIFICATE_AUTHORITY_FILE);
}

/* Update HOST_CA_DIR.  A replaced CA is kept as previous.crt and previous.key, to sign CRLs. */
static int write_ca_dir(const json_t *authority)
{
    const char *key = cert_string(authority, "key");
    AUTO_FREE char *old_key = cert_read(HOST_CA_DIR, "ca.key");
    AUTO_FREE char *old_crt = cert_read(HOST_CA_DIR, "ca.crt");
    bool replaces = old_key != NULL && old_crt != NULL && strcmp(old_key, key) != 0;
    RETURN_IF_FAILED(host_make_dir(HOST_CA_DIR, 0700));
    if (replaces) {
        RETURN_IF_FAILED(cert_write(HOST_CA_DIR, "previous.key", old_key, 0600));
        RETURN_IF_FAILED(cert_write(HOST_CA_DIR, "previous.crt", old_crt, 0644));
        /* A join token pins the CA that signs. */
        AUTO_FREE char *dir = admission_invitations(HOST_CA_DIR);
        int r = invitation_remove_all(dir, cert_now_s());
        if (r < 0)
            return cli_fail(EXIT_CANT_WRITE, "cannot remove the join tokens in %s: %s", dir,
                            strerror(-r));
    }
    RETURN_IF_FAILED(cert_write(HOST_CA_DIR, "ca.key", key, 0600));
    RETURN_IF_FAILED(cert_write(HOST_CA_DIR, "ca.crt", cert_string(authority, "trust"), 0644));
    if (cert_integer(authority, "lifetime_s") > 0) {
        AUTO_FREE char *text =
            xasprintf("%lld\n", (long long)cert_integer(authority, "lifetime_s"));
        RETURN_IF_FAILED(cert_write(HOST_CA_DIR, CA_LIFETIME_FILE, text, 0644));
    }
    return EXIT_DONE;
}

int cert_authority_write(const json_t *authority)
{
    const struct passwd *user = getpwnam(HOST_NODE_USER);
    if (user == NULL)
        return host_need_user(HOST_NODE_USER);
    /* The directory's group includes the gateway, so only the owner may read the file. */
    const struct durable_file_owner owner = {.uid = user->pw_uid, .gid = 0};
    /* The node's file comes last, so that an interrupted update is repeated. */
    int code = write_ca_dir(authority);
    if (code != EXIT_DONE)
        return code;
    char *text = json_dumps(authority, JSON_COMPACT);
    int rv = durable_file_replace(CERT_AUTHORITY, bytes_str(text), 0400, &owner);
    explicit_bzero(text, strlen(text));
    free(text);
    return rv == 0 ? EXIT_DONE : fail_write(CERT_AUTHORITY, rv);
}

int cert_authority_install(void)
{
    struct certificate own;
    char *trust = cert_read(HOST_CA_DIR, "ca.crt"), *key = cert_read(HOST_CA_DIR, "ca.key");
    char *crt = cert_read(HOST_NODE_TLS, "tls.crt");
    int code = EXIT_DONE;
    if (access(CERT_AUTHORITY, F_OK) < 0 && key != NULL && certificate_parse(crt, &own) == 0 &&
        own.is_private && own.identity.kind == IDENTITY_NODE &&
        certificate_issuer(crt, trust) == 0) {
        json_t *authority =
            json_pack("{s:i, s:s, s:s, s:I}", "generation", 1, "trust", trust, "key", key,
                      "lifetime_s", (json_int_t)ca_lifetime_s(HOST_CA_DIR));
        code = cert_authority_write(authority);
        json_decref(authority);
    }
    free(crt);
    free(key);
    free(trust);
    return code;
}

char *cert_record_dir(const struct identity *identity)
{
    return xasprintf(HOST_CA_DIR "/%s-%s", identity_kind_name(identity->kind), identity->name);
}
