#include "raftstore/options/option_check.h"

#include "raftstore/base/buf.h"
#include "raftstore/options/option_table.h"

#include <errno.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

void option_check_result(const char *name, int rv, char **message)
{
    if (rv < 0)
        (void)option_refuse("%s: %s", name, *message != NULL ? *message : strerror(-rv));
    free(*message);
    *message = NULL;
}

/* ---- Addresses ------------------------------------------------------------------------------- */

/* Convert an address to IPv6, mapping IPv4, for comparison. Return: false for other families. */
static bool take_address(const struct sockaddr *any, struct in6_addr *ret)
{
    static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};
    if (any == NULL || (any->sa_family != AF_INET && any->sa_family != AF_INET6))
        return false;
    if (any->sa_family == AF_INET6) {
        *ret = ((const struct sockaddr_in6 *)any)->sin6_addr;
        return true;
    }
    memcpy(ret->s6_addr, mapped, sizeof mapped);
    memcpy(ret->s6_addr + sizeof mapped, &((const struct sockaddr_in *)any)->sin_addr, 4);
    return true;
}

static bool is_loopback(const struct in6_addr *a)
{
    return IN6_IS_ADDR_LOOPBACK(a) || (IN6_IS_ADDR_V4MAPPED(a) && a->s6_addr[12] == 127);
}

static bool is_wildcard(const struct in6_addr *a)
{
    static const uint8_t none[4];
    return IN6_IS_ADDR_UNSPECIFIED(a) ||
           (IN6_IS_ADDR_V4MAPPED(a) && memcmp(a->s6_addr + 12, none, sizeof none) == 0);
}

static bool is_ours(const struct in6_addr *a)
{
    struct ifaddrs *all = NULL;
    struct in6_addr own;
    bool found = is_loopback(a) || is_wildcard(a) || getifaddrs(&all) < 0;
    for (const struct ifaddrs *i = all; i != NULL && !found; i = i->ifa_next)
        found = take_address(i->ifa_addr, &own) && memcmp(&own, a, sizeof own) == 0;
    freeifaddrs(all);
    return found;
}

/* Resolve an address. Return: a list for freeaddrinfo(), or NULL after printing a warning. */
static struct addrinfo *resolve(const char *name, const struct address *address)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *list = NULL;
    int rv = getaddrinfo(address->host, NULL, &hints, &list);
    if (rv == 0)
        return list;
    option_warn("%s: cannot resolve the name %s: %s", name, address->host, gai_strerror(rv));
    return NULL;
}

void option_check_reach(const char *name, const struct address *address)
{
    struct addrinfo *list = address->is_unix ? NULL : resolve(name, address);
    if (list != NULL)
        freeaddrinfo(list);
}

void option_check_reach_all(const char *name, const char *list)
{
    char *copy = xstrdup(list), *rest = copy, *word;
    struct address address;
    while ((word = strsep(&rest, ",")) != NULL) {
        if (address_parse(word, &address) == 0 && (address.is_unix || address.port != 0))
            option_check_reach(name, &address);
        else
            (void)option_refuse("%s: invalid address '%s': %s", name, word,
                                strpbrk(word, " \t") != NULL
                                    ? "remove the space; separate addresses with a comma only"
                                    : "expected HOST:PORT");
    }
    free(copy);
}

void option_check_listen(const char *name, const struct address *address, const char *remedy)
{
    struct addrinfo *list = address->is_unix ? NULL : resolve(name, address);
    struct in6_addr a;
    bool is_near = true, any_ours = false;
    if (list == NULL)
        return;
    for (const struct addrinfo *i = list; i != NULL; i = i->ai_next) {
        if (!take_address(i->ai_addr, &a))
            continue;
        is_near = is_near && is_loopback(&a);
        any_ours = any_ours || is_ours(&a);
    }
    freeaddrinfo(list);
    if (!is_near && remedy != NULL)
        (void)option_refuse("%s: %s can be reached from other machines: use a loopback address, or "
                            "give %s",
                            name, address->host, remedy);
    if (!any_ours)
        option_warn("%s: %s is not currently an address of this machine", name, address->host);
}

/* ---- Files ----------------------------------------------------------------------------------- */

void option_check_append(const char *name, const char *path)
{
    struct stat st;
    const char *slash = strrchr(path, '/');
    char *directory = slash == NULL ? xstrdup(".") : xasprintf("%.*s/", (int)(slash - path), path);
    bool exists = stat(path, &st) == 0;
    if (exists && S_ISDIR(st.st_mode))
        (void)option_refuse("%s: %s is a directory", name, path);
    else if (!exists && access(directory, F_OK) < 0 && errno == ENOENT)
        option_warn("%s: directory %s does not exist; a service may create it", name, directory);
    else if (exists ? access(path, W_OK) < 0 : access(directory, W_OK | X_OK) < 0)
        (void)option_refuse("%s: %s: %s", name, exists ? path : directory, strerror(errno));
    free(directory);
}
