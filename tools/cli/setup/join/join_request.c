#include "tools/cli/setup/join/join_request.h"

#include "raftstore/base/json_set.h"
#include "tools/cli/setup/cert/cert.h"

#include <stdlib.h>

static json_t *renew(const struct admission *a, const json_t *request, char **ret_log)
{
    char *message = NULL;
    json_t *rows = a->rows(a->arg, &message);
    json_t *members = message == NULL ? a->members(a->arg, &message) : NULL;
    json_t *reply = cert_rejoin_respond(request, members, rows, ret_log);
    json_decref(members);
    json_decref(rows);
    free(message);
    return reply;
}

json_t *join_request_respond(const struct admission *a,
                             struct bytes request,
                             char **ret_log,
                             char **ret_new_node)
{
    char *trust = cert_read(HOST_CA_DIR, "ca.crt");
    json_t *o = json_loadb(request.data, request.size, 0, NULL);
    json_t *reply = json_object_get(o, "certificates") != NULL
                        ? renew(a, o, ret_log)
                        : admission_respond(a, request, ret_log);
    /* During a CA rotation, the host must trust more than the CA of its join token. */
    if (trust != NULL && json_object_get(reply, "error") == NULL)
        json_set_string(reply, "trust", trust);
    /* Only the admission of a node checks the address. */
    bool is_node = json_object_get(reply, "node") != NULL;
    *ret_new_node = is_node ? xstrdup(cert_string(o, "client")) : NULL;
    json_decref(o);
    free(trust);
    return reply;
}
