/* Records which machine a certificate was issued to, so that a clone of that machine is noticed. */
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/host/gateway.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

static char *describe_machine(void)
{
    char host[256] = "", *id = cert_read("/etc", "machine-id");
    (void)gethostname(host, sizeof host - 1);
    char *text = xasprintf("%s\n%.*s\n", host, id != NULL ? (int)strcspn(id, "\n") : 0,
                           id != NULL ? id : "");
    free(id);
    return text;
}

int host_identity_record(const char *dir)
{
    char *text = describe_machine();
    int code = cert_write(dir, HOST_MACHINE_FILE, text, 0644);
    free(text);
    return code;
}

bool host_identity_read(const char *dir, struct identity *ret)
{
    struct certificate crt = {0};
    char *pem = cert_read(dir, "tls.crt");
    bool found = certificate_parse(pem, &crt) == 0 && crt.is_private;
    free(pem);
    *ret = crt.identity;
    return found;
}

bool host_identity_is_shared(const char *dir)
{
    struct config_file config;
    char *message = NULL;
    (void)config_file_read_mount(HOST_MOUNT_CONF, &config, &message); /* It may be missing. */
    const char *host = config_file_value(&config, "host");
    bool is_shared = strcmp(dir, HOST_MOUNT_TLS) == 0 && host != NULL && strchr(host, ':') != NULL;
    config_file_deinit(&config);
    free(message);
    return is_shared;
}

/* A node's address identifies its host better than a name, and also after a restore. */
static bool has_own_node(void)
{
    struct host_node node;
    bool has = host_read_node(&node) == 0 && host_has_address(&node);
    host_node_deinit(&node);
    return has;
}

bool host_identity_is_copy(const char *dir)
{
    struct identity identity;
    if (!host_identity_read(dir, &identity) || host_identity_is_shared(dir))
        return false;
    char *recorded = cert_read(dir, HOST_MACHINE_FILE), *actual = describe_machine();
    char *renewal = cert_read(dir, CERT_STATE_FILE);
    /* Before 0.6.0, a join recorded no machine, but always used the host name. */
    if (recorded == NULL)
        actual[strcspn(actual, "\n")] = '\0';
    bool differs = recorded != NULL ? strcmp(recorded, actual) != 0
                                    : renewal != NULL && strcmp(identity.name, actual) != 0;
    free(renewal);
    free(actual);
    free(recorded);
    return differs && !has_own_node();
}

int host_identity_remove(const char *dir)
{
    /* The key goes first: a join would adopt a key that has no certificate. */
    static const char *const names[] = {"tls.key",        "ca.crt",  "ca.crl",
                                        JOIN_STATE_FILE,  "tls.crt", CERT_STATE_FILE,
                                        HOST_MACHINE_FILE};
    int code = EXIT_DONE;
    for (unsigned i = 0; i < sizeof names / sizeof names[0] && code == EXIT_DONE; i++) {
        char *path = xasprintf("%s/%s", dir, names[i]);
        if (unlink(path) < 0 && errno != ENOENT)
            code = cli_fail(EXIT_CANT_WRITE, "cannot remove %s: %s", path, strerror(errno));
        free(path);
    }
    return code;
}
