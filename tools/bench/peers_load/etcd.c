/* Benchmark client for etcd over gRPC. A lock is a key created with the session's lease if absent,
 * and deleted on release. Blocking acquires use etcd's Lock and Unlock.
 *
 * Each client of "etcd" has its own connection. The clients of "etcd-shared" share one connection
 * for each target, as the threads of a process do with etcd's libraries. */
#include "tools/bench/peers_load/grpc.h"
#include "tools/bench/peers_load/load.h"

#include "etcd.pb-c.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

struct etcd_session {
    struct grpc *grpc;
    bool shared; /* `grpc` is one of shared_connections. */
    int64_t lease;
    ProtobufCBinaryData
        turn; /* Key returned by Lock while the lock is held, otherwise empty; owned. */
};

/* By target. They stay open until the process exits. */
static struct grpc *shared_connections[LOAD_TARGETS_MAX];

static ProtobufCBinaryData binary(const char *text)
{
    return (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
}

static void etcd_close(void *session)
{
    struct etcd_session *s = session;

    if (s->grpc != NULL && !s->shared)
        grpc_close(s->grpc);
    free(s->turn.data);
    free(s);
}

static int connect_session(struct etcd_session *s,
                           const struct load_options *o,
                           unsigned client,
                           unsigned attempt)
{
    const char *address = load_target(o, client, attempt);

    s->shared = o->service->exchange != NULL;
    if (!s->shared)
        return grpc_open(address, o->timeout_ms, false, &s->grpc);
    struct grpc **connection = &shared_connections[(client + attempt) % o->n_targets];
    int r = *connection == NULL ? grpc_open(address, o->timeout_ms, true, connection) : 0;
    s->grpc = *connection;
    return r;
}

static int etcd_exchange(void)
{
    return grpc_exchange(shared_connections, LOAD_TARGETS_MAX);
}

static int
etcd_open(const struct load_options *o, unsigned client, unsigned attempt, void **ret_session)
{
    struct etcd_session *s = calloc(1, sizeof *s);
    Etcd__LeaseGrantRequest request = ETCD__LEASE_GRANT_REQUEST__INIT;
    ProtobufCMessage *reply;

    if (s == NULL)
        return -ENOMEM;
    int r = connect_session(s, o, client, attempt);
    request.ttl_s = LOAD_TTL_S;
    if (r == 0)
        r = grpc_call(s->grpc, "/etcdserverpb.Lease/LeaseGrant", &request.base,
                      &etcd__lease_grant_response__descriptor, &reply);
    if (r != 0) {
        etcd_close(s);
        return r;
    }
    s->lease = ((Etcd__LeaseGrantResponse *)reply)->id;
    protobuf_c_message_free_unpacked(reply, NULL);
    *ret_session = s;
    return 0;
}

static int lock_blocking(struct etcd_session *s, const char *lock)
{
    Etcd__LockRequest request = ETCD__LOCK_REQUEST__INIT;
    ProtobufCMessage *reply;

    request.name = binary(lock);
    request.lease = s->lease;
    int r = grpc_call(s->grpc, "/v3lockpb.Lock/Lock", &request.base,
                      &etcd__lock_response__descriptor, &reply);
    if (r != 0)
        return r;
    Etcd__LockResponse *granted = (Etcd__LockResponse *)reply;
    s->turn = granted->key;
    granted->key = (ProtobufCBinaryData){0};
    protobuf_c_message_free_unpacked(reply, NULL);
    return 0;
}

static int etcd_acquire(void *session, const char *lock, bool wait)
{
    struct etcd_session *s = session;
    Etcd__Compare absent = ETCD__COMPARE__INIT;
    Etcd__PutRequest put = ETCD__PUT_REQUEST__INIT;
    Etcd__RequestOp op = ETCD__REQUEST_OP__INIT;
    Etcd__TxnRequest request = ETCD__TXN_REQUEST__INIT;
    ProtobufCMessage *reply;

    if (wait)
        return lock_blocking(s, lock);
    absent.target = ETCD__COMPARE__TARGET__CREATE;
    absent.key = binary(lock);
    absent.value_case = ETCD__COMPARE__VALUE_CREATE_REVISION;
    put.key = absent.key;
    put.lease = s->lease;
    op.request_case = ETCD__REQUEST_OP__REQUEST_PUT;
    op.put = &put;
    request.n_compare = 1;
    request.compare = &(Etcd__Compare *){&absent};
    request.n_success = 1;
    request.success = &(Etcd__RequestOp *){&op};
    int r = grpc_call(s->grpc, "/etcdserverpb.KV/Txn", &request.base,
                      &etcd__txn_response__descriptor, &reply);
    if (r != 0)
        return r;
    r = ((Etcd__TxnResponse *)reply)->succeeded ? 0 : -EEXIST;
    protobuf_c_message_free_unpacked(reply, NULL);
    return r;
}

static int unlock(struct etcd_session *s)
{
    Etcd__UnlockRequest request = ETCD__UNLOCK_REQUEST__INIT;
    ProtobufCMessage *reply;

    request.key = s->turn;
    int r = grpc_call(s->grpc, "/v3lockpb.Lock/Unlock", &request.base,
                      &etcd__unlock_response__descriptor, &reply);
    free(s->turn.data);
    s->turn = (ProtobufCBinaryData){0};
    if (r == 0)
        protobuf_c_message_free_unpacked(reply, NULL);
    return r;
}

static int etcd_release(void *session, const char *lock)
{
    struct etcd_session *s = session;
    Etcd__DeleteRangeRequest request = ETCD__DELETE_RANGE_REQUEST__INIT;
    ProtobufCMessage *reply;

    if (s->turn.len > 0)
        return unlock(s);
    request.key = binary(lock);
    int r = grpc_call(s->grpc, "/etcdserverpb.KV/DeleteRange", &request.base,
                      &etcd__delete_range_response__descriptor, &reply);
    if (r != 0)
        return r;
    r = ((Etcd__DeleteRangeResponse *)reply)->deleted == 1 ? 0 : -ENOENT;
    protobuf_c_message_free_unpacked(reply, NULL);
    return r;
}

static int etcd_read(void *session, const char *lock)
{
    struct etcd_session *s = session;
    Etcd__RangeRequest request = ETCD__RANGE_REQUEST__INIT;
    ProtobufCMessage *reply;

    request.key = binary(lock);
    int r = grpc_call(s->grpc, "/etcdserverpb.KV/Range", &request.base,
                      &etcd__range_response__descriptor, &reply);
    if (r != 0)
        return r;
    r = ((Etcd__RangeResponse *)reply)->count == 1 ? 0 : -ENOENT;
    protobuf_c_message_free_unpacked(reply, NULL);
    return r;
}

const struct load_service load_etcd = {
    .name = "etcd",
    .queues = true,
    .open = etcd_open,
    .close = etcd_close,
    .acquire = etcd_acquire,
    .release = etcd_release,
    .read = etcd_read,
};

const struct load_service load_etcd_shared = {
    .name = "etcd-shared",
    .queues = true,
    .open = etcd_open,
    .close = etcd_close,
    .acquire = etcd_acquire,
    .release = etcd_release,
    .read = etcd_read,
    .exchange = etcd_exchange,
};
