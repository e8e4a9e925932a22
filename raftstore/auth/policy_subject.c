/* Normalizes a subject's name and roles to Unicode NFC, so that no spelling evades a deny rule. */
#include "raftstore/auth/policy_internal.h"

#include "raftstore/auth/unicode.h"

#include <stdlib.h>

char *policy_name_compose(const char *name)
{
    struct buf composed = BUF_INIT;
    if (unicode_is_ascii(bytes_str(name)))
        return xstrdup(name);
    unicode_compose(bytes_str(name), &composed);
    buf_add(&composed, "", 1);
    return (char *)composed.data;
}

/* Return `name` in NFC: the argument itself if it is ASCII, otherwise a copy that `c` owns. */
static const char *compose(struct policy_composed *c, const char *name)
{
    if (unicode_is_ascii(bytes_str(name)))
        return name;
    ARRAY_RESERVE(c->owned, c->n_owned, c->n_owned_alloc);
    c->owned[c->n_owned] = policy_name_compose(name);
    return c->owned[c->n_owned++];
}

void policy_subject_compose(const struct policy_subject *given, struct policy_composed *ret)
{
    *ret = (struct policy_composed){.subject = *given};
    ret->subject.name = compose(ret, given->name);
    for (size_t i = 0; i < given->n_roles; i++) {
        const char *role = compose(ret, given->roles[i]);
        if (role == given->roles[i])
            continue;
        if (ret->roles == NULL) {
            ret->roles = xcalloc(given->n_roles, sizeof *ret->roles);
            memcpy(ret->roles, given->roles, given->n_roles * sizeof *ret->roles);
            ret->subject.roles = ret->roles;
        }
        ret->roles[i] = role;
    }
}

void policy_composed_deinit(struct policy_composed *c)
{
    while (c->n_owned > 0)
        free(c->owned[--c->n_owned]);
    free(c->owned);
    free(c->roles);
}
