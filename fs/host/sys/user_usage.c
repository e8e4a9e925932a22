#include "fs/host/sys/user_usage.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"
#include "raftstore/base/memory.h"

#include <stdlib.h>

static struct user_usage *find(const struct user_usages *all, uid_t uid)
{
    struct user_usage *u;
    HASH_FIND(hh, all->by_uid, &uid, sizeof uid, u);
    return u;
}

bool user_usage_admits(const struct user_usages *all, uid_t uid, enum user_object object)
{
    const struct user_usage *u = find(all, uid);
    bool is_lease = object == USER_OBJECT_LEASE;
    unsigned limit =
        (unsigned)memory_scale(is_lease ? USER_LEASES_MAX : USER_OPEN_MAX, all->memory_bytes);
    if (u == nullptr || u->n[object] < limit)
        return true;
    if (is_lease)
        LOG_WARN_LIMITED("lease refused: this user has too many leases on the mount; release some, "
                         "or stop the program that leaks them",
                         "uid=%u limit=%u", (unsigned)uid, limit);
    else
        LOG_WARN_LIMITED("open refused: this user has too many open files and directories on the "
                         "mount; close some, or stop the program that leaks them",
                         "uid=%u limit=%u", (unsigned)uid, limit);
    return false;
}

void user_charge_begin(struct user_charge *c,
                       struct user_usages *all,
                       uid_t uid,
                       enum user_object object)
{
    size_t bytes = c->bytes;
    user_charge_end(c);
    struct user_usage *u = find(all, uid);
    if (u == nullptr) {
        u = xcalloc(1, sizeof *u);
        u->uid = uid;
        u->all = all;
        TAILQ_INIT(&u->listings);
        HASH_ADD(hh, all->by_uid, uid, sizeof uid, u);
    }
    u->n[object]++;
    *c = (struct user_charge){.user = u, .object = object};
    user_charge_set(c, bytes);
}

void user_charge_end(struct user_charge *c)
{
    struct user_usage *u = c->user;
    if (u == nullptr)
        return;
    user_charge_set(c, 0);
    c->user = nullptr;
    u->n[c->object]--;
    if (u->n[USER_OBJECT_OPEN] + u->n[USER_OBJECT_LEASE] + u->n[USER_OBJECT_BUFFER] > 0)
        return;
    HASH_DEL(u->all->by_uid, u);
    free(u);
}

bool user_charge_fits(const struct user_charge *c, size_t bytes)
{
    if (bytes <= USER_FREE_BYTES || bytes <= c->bytes || user_charge_uid(c) == USER_UNKNOWN)
        return true;
    size_t limit = memory_scale(USER_BYTES_MAX, c->user->all->memory_bytes);
    if (c->user->bytes - c->bytes + bytes <= limit)
        return true;
    LOG_WARN_LIMITED("request refused: the open files, directories and leases of this user keep "
                     "too much of the mount's memory; close or release some, or stop the program "
                     "that leaks them",
                     "uid=%u limit_bytes=%zu", (unsigned)c->user->uid, limit);
    return false;
}

void user_charge_set(struct user_charge *c, size_t bytes)
{
    if (c->user == nullptr)
        return;
    c->user->bytes -= c->bytes;
    c->bytes = bytes > USER_FREE_BYTES ? bytes : 0;
    c->user->bytes += c->bytes;
}
