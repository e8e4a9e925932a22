/* A minimal gRPC client: unary calls over plaintext connections. */
#ifndef HOLDFAST_BENCH_PEERS_LOAD_GRPC_H
#define HOLDFAST_BENCH_PEERS_LOAD_GRPC_H

#include <protobuf-c/protobuf-c.h>

struct grpc;

/* Connect to a gRPC server.
 *
 * @address: "HOST:PORT" with an IPv4 address; must outlive the connection.
 * @timeout_ms: a call fails after this long without receiving data.
 * @shared: the callers are fibers (fibers.h), and grpc_exchange() performs their I/O.
 * Return: 0 or a negative errno. */
int grpc_open(const char *address, unsigned timeout_ms, bool shared, struct grpc **ret_grpc);

void grpc_close(struct grpc *g);

/* Call a method and wait for the response.
 *
 * @path: "/package.Service/Method".
 * @ret_reply: set on success; free it with protobuf_c_message_free_unpacked().
 * Return: 0; -EREMOTEIO for an error status; -ETIMEDOUT; another negative errno. After a failure,
 * only grpc_close() may be called. */
int grpc_call(struct grpc *g,
              const char *path,
              const ProtobufCMessage *request,
              const ProtobufCMessageDescriptor *reply_type,
              ProtobufCMessage **ret_reply);

/* Send the pending requests of up to LOAD_TARGETS_MAX shared connections, then wait for data on any
 * of them and process it. NULL entries are skipped.
 * Return: 0; -ETIMEDOUT; another negative errno. */
int grpc_exchange(struct grpc *const *connections, unsigned n);

#endif
