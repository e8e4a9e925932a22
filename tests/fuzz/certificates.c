/* Fuzz target for Admin.CERTIFICATES requests.  admin_node.h describes the input. */
#include "tests/fuzz/fuzz.h"

#include "raftstore/wire/frame.h"

#include "tests/fuzz/admin_node.h"

#include <stdlib.h>

static void check_response(enum pki_host caller, const char *text)
{
    json_t *o = json_loads(text, 0, NULL);
    fuzz_require(json_is_object(o), "the response is not a JSON object");
    fuzz_require(caller != PKI_GATEWAY && caller != PKI_OTHER_NODE,
                 "a revoked host or a node that is not a member was served");
    fuzz_require(caller == PKI_MEMBER || strstr(text, "PRIVATE KEY") == NULL,
                 "a client received the CA key");
    fuzz_require(caller != PKI_MOUNT || json_object_get(o, "certificates") == NULL,
                 "a client without the admin right received the list of certificates");
    struct certificate renewed;
    const struct certificate *own = &pki_get()->parsed[caller];
    const char *pem = json_string_value(json_object_get(o, "certificate"));
    if (pem != NULL)
        fuzz_require(certificate_parse(pem, &renewed) == 0 && strcmp(renewed.key, own->key) == 0 &&
                         renewed.identity.kind == own->identity.kind &&
                         strcmp(renewed.identity.name, own->identity.name) == 0,
                     "a renewal changed the key or the identity");
    json_decref(o);
}

static void handle(struct node *n, enum pki_host caller, struct bytes json)
{
    struct listener_certificates request = {.stream = admin_node_stream(caller),
                                            .json = json,
                                            .certificate = pki_get()->pem[caller],
                                            .is_admin = caller == PKI_ADMIN};
    char *response = NULL;
    const char *why = NULL;
    enum replica_status status = node_certificates(n, &request, &response, &why);
    fuzz_require((status == REPLICA_OK) == (response != NULL) &&
                     (status == REPLICA_REFUSED) == (why != NULL),
                 "status %d does not match the response", (int)status);
    if (response != NULL)
        check_response(caller, response);
    free(response);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    admin_node_run(fuzz_stretch(bytes_of(data, size), FRAME_CLIENT_BYTES_MAX), handle);
    return 0;
}
