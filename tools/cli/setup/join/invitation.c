#include "tools/cli/setup/join/invitation.h"

#include "raftstore/base/durable_file.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

/* Expired join tokens stay on record this long, so that a late join is reported as expired. */
#define ENDED_S 86400

int invitation_lock(const char *dir)
{
    if (mkdir(dir, 0700) < 0 && errno != EEXIST)
        return -errno;
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    while (fd >= 0 && flock(fd, LOCK_EX) < 0 && errno == EINTR) {
    }
    return fd >= 0 ? fd : -errno;
}

void invitation_set_name(struct invitation *invitation, const uint8_t secret[JOIN_SECRET_BYTES])
{
    uint8_t digest[32];
    exchange_digest(bytes_of(secret, JOIN_SECRET_BYTES), digest);
    for (unsigned i = 0; i < sizeof digest; i++)
        (void)snprintf(invitation->name + 2 * i, 3, "%02x", digest[i]);
}

/* Write an invitation, and free `hosts`. */
[[nodiscard]] static int save(const char *dir, const struct invitation *invitation, json_t *hosts)
{
    char *path = xasprintf("%s/%s.json", dir, invitation->name);
    json_t *o = json_pack("{s:s, s:I, s:I, s:o, s:s}", "kind", identity_kind_name(invitation->kind),
                          "ends_s", (json_int_t)invitation->ends_s, "uses_left",
                          (json_int_t)invitation->uses_left, "hosts", hosts, "names",
                          invitation->https_names);
    char *text = json_dumps(o, JSON_COMPACT);
    int rv = text != NULL ? durable_file_replace(path, bytes_str(text), 0600, NULL) : -EINVAL;
    json_decref(o);
    free(text);
    free(path);
    return rv;
}

int invitation_save(const char *dir, const struct invitation *invitation)
{
    return save(dir, invitation, json_array());
}

json_t *invitation_hosts(const char *dir, const struct invitation *invitation)
{
    char *path = xasprintf("%s/%s.json", dir, invitation->name);
    json_t *o = json_load_file(path, 0, NULL), *hosts = json_array();
    (void)json_array_extend(hosts, json_object_get(o, "hosts")); /* Older files have none. */
    json_decref(o);
    free(path);
    return hosts;
}

int invitation_use(const char *dir,
                   struct invitation *invitation,
                   const char *name,
                   const char *key)
{
    json_t *hosts = invitation_hosts(dir, invitation);
    (void)json_array_append_new(hosts, json_pack("{s:s, s:s}", "name", name, "key", key));
    invitation->uses_left--;
    return save(dir, invitation, hosts);
}

static int load(const char *path, struct invitation *ret)
{
    json_int_t ends_s = 0, uses_left = 0;
    const char *kind = "", *names = "", *name = strrchr(path, '/');
    json_t *o = json_load_file(path, 0, NULL);
    int rv = o == NULL ? -ENOENT : 0;
    if (rv == 0 && json_unpack(o, "{s:s, s:I, s:I, s?s}", "kind", &kind, "ends_s", &ends_s,
                               "uses_left", &uses_left, "names", &names) < 0)
        rv = -EINVAL;
    *ret = (struct invitation){
        .kind = join_token_kind(kind), .ends_s = ends_s, .uses_left = (unsigned)uses_left};
    (void)snprintf(ret->name, sizeof ret->name, "%s", name + 1);
    (void)snprintf(ret->https_names, sizeof ret->https_names, "%s", names);
    json_decref(o);
    return rv;
}

int invitation_find(const char *dir,
                    const uint8_t secret[JOIN_SECRET_BYTES],
                    struct invitation *ret)
{
    struct invitation named;
    invitation_set_name(&named, secret);
    char *path = xasprintf("%s/%s.json", dir, named.name);
    int rv = load(path, ret);
    free(path);
    return rv;
}

int invitation_remove(const char *dir, const struct invitation *invitation)
{
    char *path = xasprintf("%s/%s.json", dir, invitation->name);
    /* A revoked join token must not return after a power failure. */
    int rv = unlink(path) < 0 && errno != ENOENT ? -errno : durable_file_sync_parent(path);
    free(path);
    return rv;
}

unsigned invitation_list(const char *dir, int64_t now_s, struct invitation *ret)
{
    glob_t found = {0};
    unsigned n = 0;
    char *pattern = xasprintf("%s/*.json", dir);
    (void)glob(pattern, 0, NULL, &found); /* Sorted; on failure the list is empty. */
    free(pattern);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        struct invitation one;
        int rv = load(found.gl_pathv[i], &one);
        if (rv == 0 && one.ends_s <= now_s - ENDED_S)
            (void)invitation_remove(dir, &one); /* An expired token admits no host. */
        else if (rv == 0 && one.ends_s > now_s && n < INVITATIONS_MAX)
            ret[n++] = one;
    }
    globfree(&found);
    return n;
}

int invitation_remove_all(const char *dir, int64_t now_s)
{
    struct invitation all[INVITATIONS_MAX];
    int fd = invitation_lock(dir), rv = 0;
    if (fd < 0)
        return fd;
    for (unsigned i = 0, n = invitation_list(dir, now_s, all); i < n; i++) {
        int error = invitation_remove(dir, &all[i]);
        rv = rv < 0 ? rv : error;
    }
    (void)close(fd);
    return rv;
}
