#include "tools/gateway/token/openid.h"

#include "raftstore/auth/json.h"
#include "raftstore/base/buf.h"

#include <errno.h>

char *openid_configuration_url(const char *issuer)
{
    size_t size = strlen(issuer);
    if (strstr(issuer, "://") == NULL)
        return NULL;
    while (issuer[size - 1] == '/')
        size--;
    return xasprintf("%.*s/.well-known/openid-configuration", (int)size, issuer);
}

int openid_keys_url(struct bytes document, const char *issuer, char **ret_url, char **ret_message)
{
    const char *doc_issuer = NULL;
    const char *url = NULL;
    int result = 0;
    json_t *root = json_parse_object(document, NULL);
    if (json_object_get(root, "jwks_uri") == NULL) {
        result = -ENOENT;
    } else if (!json_get_text(root, "jwks_uri", &url) ||
               !json_get_text(root, "issuer", &doc_issuer) || doc_issuer == NULL) {
        *ret_message =
            xstrdup("the OpenID configuration's \"issuer\" or \"jwks_uri\" is not a string");
        result = -EINVAL;
    } else if (strcmp(doc_issuer, issuer) != 0) {
        *ret_message =
            xasprintf("the URL serves the OpenID configuration of the issuer '%.200s', not of '%s'",
                      doc_issuer, issuer);
        result = -EINVAL;
    } else {
        *ret_url = xstrdup(url);
    }
    json_decref(root);
    return result;
}
