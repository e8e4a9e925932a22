/* Records which machine a certificate was issued to, so that a clone of that machine is noticed. */
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/host/gateway.h"

#include <errno.h>
#include <ifaddrs.h>
#include <net/if_arp.h>
#include <netinet/in.h>
#include <netpacket/packet.h>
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

/* The interfaces of containers come and go, but have no address on the host. */
static bool has_ip_address(const struct ifaddrs *all, const char *name)
{
    for (const struct ifaddrs *i = all; i != NULL; i = i->ifa_next) {
        const struct sockaddr_in6 *a = (const void *)i->ifa_addr;
        if (a != NULL && strcmp(i->ifa_name, name) == 0 &&
            (a->sin6_family == AF_INET ||
             (a->sin6_family == AF_INET6 && !IN6_IS_ADDR_LINKLOCAL(&a->sin6_addr))))
            return true;
    }
    return false;
}

static char *describe_interfaces(void)
{
    struct buf text = BUF_INIT;
    struct ifaddrs *all = NULL;
    (void)getifaddrs(&all); /* Without any interface, a renamed host counts as a clone. */
    for (const struct ifaddrs *i = all; i != NULL; i = i->ifa_next) {
        const struct sockaddr_ll *a = (const void *)i->ifa_addr;
        if (a == NULL || a->sll_family != AF_PACKET || a->sll_hatype != ARPHRD_ETHER ||
            !has_ip_address(all, i->ifa_name))
            continue;
        for (unsigned k = 0; k < 6; k++)
            buf_printf(&text, "%02x%c", a->sll_addr[k], k < 5 ? ':' : '\n');
    }
    freeifaddrs(all);
    buf_add(&text, "", 1);
    return (char *)text.data;
}

/* Return true if only the host name has changed.  A clone often keeps the machine ID of its image, but it
 * cannot keep all hardware addresses.  @recorded, @actual: from describe_machine(). */
static bool is_renamed(const char *dir, const char *recorded, const char *actual)
{
    const char *id = strchr(recorded, '\n');
    char *before = cert_read(dir, HOST_INTERFACES_FILE), *now = describe_interfaces();
    bool is_same = id != NULL && strcmp(id, "\n\n") != 0 && strcmp(id, strchr(actual, '\n')) == 0 &&
                   before != NULL && before[0] != '\0';
    for (char *rest = before; is_same && rest != NULL;)
        is_same = strstr(now, strsep(&rest, "\n")) != NULL;
    free(now);
    free(before);
    return is_same;
}

int host_identity_record(const char *dir)
{
    AUTO_FREE char *text = describe_machine();
    AUTO_FREE char *interfaces = describe_interfaces();
    RETURN_IF_FAILED(cert_write(dir, HOST_MACHINE_FILE, text, 0644));
    if (interfaces[0] != '\0')
        RETURN_IF_FAILED(cert_write(dir, HOST_INTERFACES_FILE, interfaces, 0644));
    return EXIT_DONE;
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
    bool differs = recorded != NULL
                       ? strcmp(recorded, actual) != 0 && !is_renamed(dir, recorded, actual)
                       : renewal != NULL && strcmp(identity.name, actual) != 0;
    free(renewal);
    free(actual);
    free(recorded);
    return differs && !has_own_node();
}

int host_identity_remove(const char *dir)
{
    /* The key goes first: a join would adopt a key that has no certificate. */
    static const char *const names[] = {
        "tls.key", "ca.crt",        "ca.crl",          JOIN_STATE_FILE,
        "tls.crt", CERT_STATE_FILE, HOST_MACHINE_FILE, HOST_INTERFACES_FILE};
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        AUTO_FREE char *path = xasprintf("%s/%s", dir, names[i]);
        if (unlink(path) < 0 && errno != ENOENT)
            return cli_fail(EXIT_CANT_WRITE, "cannot remove %s: %s", path, strerror(errno));
    }
    return EXIT_DONE;
}
