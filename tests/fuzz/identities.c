/* Fuzz target for Admin.IDENTITIES requests.  admin_node.h describes the input. */
#include "tests/fuzz/fuzz.h"

#include "raftstore/wire/frame.h"

#include "tests/fuzz/admin_node.h"

static bool is_recorded(const struct node *n, enum pki_host host)
{
    const struct certificate *crt = &pki_get()->parsed[host];
    return node_trust_state(n, &crt->identity, crt->key) == REGISTRY_RECORDED;
}

static void handle(struct node *n, enum pki_host caller, struct bytes json)
{
    bool was_recorded[PKI_HOSTS];
    for (unsigned host = 0; host < PKI_HOSTS; host++)
        was_recorded[host] = is_recorded(n, host);
    enum replica_status status = admin_node_identities(n, caller, json);
    fuzz_require(is_recorded(n, PKI_MEMBER), "the key of a member is no longer recorded");
    for (unsigned host = 0; host < PKI_HOSTS; host++) {
        if (is_recorded(n, host) == was_recorded[host])
            continue;
        fuzz_require(status == REPLICA_OK, "a refused request changed the registry");
        fuzz_require(was_recorded[host] || was_recorded[caller],
                     "a caller that is not recorded added a key");
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    admin_node_run(fuzz_stretch(bytes_of(data, size), FRAME_CLIENT_BYTES_MAX), handle);
    return 0;
}
