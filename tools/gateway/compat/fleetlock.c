/* Implements the FleetLock protocol, which machines use to coordinate reboots:
 *
 *     POST /fleetlock/v1/pre-reboot      acquire a slot of the semaphore fleetlock/GROUP
 *     POST /fleetlock/v1/steady-state    release the machine's slot, if it has one
 *
 * The owner_id is the machine's ID, so a retry keeps the same slot.  The lease is not renewed and
 * must outlast the reboot.
 *
 * Errors are problem documents with the protocol's additional members `kind` and `value`
 * (http/problem.c). */
#include "raftstore/base/lock_name.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"
#include "tools/gateway/api/acquire.h"
#include "tools/gateway/api/handlers.h"
#include "tools/gateway/api/renew_release.h"
#include "tools/gateway/codec/json_write.h"
#include "tools/gateway/codec/lock_id.h"
#include "tools/gateway/codec/owner_id.h"
#include "tools/gateway/compat/fleetlock_body.h"
#include "tools/gateway/http/auth.h"

#include <strings.h>

#define LOCKS "fleetlock/"

/* Parse and authorize a FleetLock request and set its lock_id.  Returns false after sending an
 * error response. */
static bool read_machine(struct http_request *request, struct fleetlock_body *ret)
{
    const char *header =
        MHD_lookup_connection_value(request->mhd, MHD_HEADER_KIND, "fleet-lock-protocol");
    if (header == NULL || strcasecmp(header, "true") != 0) {
        problem_respond(request, &PROBLEM_BAD_REQUEST,
                        "the required header 'fleet-lock-protocol: true' is missing");
        return false;
    }
    const char *error = fleetlock_body_read(&request->body, ret);
    if (error != NULL) {
        problem_respond(request, &PROBLEM_BAD_REQUEST, "%s", error);
        return false;
    }
    buf_add(&request->lock_id, LOCKS, strlen(LOCKS));
    buf_add(&request->lock_id, ret->group.data, ret->group.size);
    error = lock_name_is_tree(buf_bytes(&request->lock_id))
                ? "the name is reserved for the tree lock of all groups"
                : lock_id_validate(buf_bytes(&request->lock_id));
    if (error != NULL)
        problem_respond(request, &PROBLEM_BAD_LOCK_ID, "invalid group name: %s", error);
    bool may = error == NULL && auth_require_change(request, buf_bytes(&request->lock_id), ret->id);
    if (!may)
        fleetlock_body_deinit(ret);
    return may;
}

static void refuse_slot(struct http_request *request, const Hf__Hold *holder, const char *why)
{
    struct buf machine = BUF_INIT;
    if (holder != NULL)
        owner_show(pack_bytes(holder->owner), &machine);
    if (why != NULL)
        problem_respond(request, &PROBLEM_HELD, "%s", why);
    else if (holder == NULL)
        problem_respond(request, &PROBLEM_HELD,
                        "no slot of this group is free: another client waits for it or for all "
                        "groups, or has just released it");
    else
        problem_respond(request, &PROBLEM_HELD, "all slots of this group are taken, one by %.*s",
                        (int)machine.size, (const char *)machine.data);
    buf_deinit(&machine);
}

void handle_pre_reboot(struct http_request *request)
{
    const struct options *o = request->gw->options;
    struct fleetlock_body machine;
    if (!read_machine(request, &machine))
        return;
    const struct acquire_params params = {
        .note = bytes_str("reboots"),
        .ttl_ms = o->fleetlock_lease_ms,
        .mode = LOCK_EXCLUSIVE,
        .limit = fleetlock_slots_of(&o->fleetlock_slots, machine.group),
    };
    acquire_begin(request, buf_bytes(&request->lock_id), machine.id, &params, refuse_slot);
    fleetlock_body_deinit(&machine);
}

/* Respond to a FleetLock steady-state request (reboot finished) that found no slot to release.  It
 * succeeds unless another subject holds the machine's slot. */
static void respond_steady(struct http_request *request,
                           const struct problem *p,
                           const Hf__Hold *holder,
                           const char *why)
{
    (void)holder;
    if (p == &PROBLEM_OTHER_SUBJECT) {
        auth_audit_denial(request, "release", buf_bytes(&request->lock_id), why);
        problem_respond(request, p, "%s", why);
        return;
    }
    struct buf o = json_begin();
    json_add_bool(&o, "released", false);
    request_respond_json(request, 200, &o);
}

void handle_steady_state(struct http_request *request)
{
    struct fleetlock_body machine;
    if (!read_machine(request, &machine))
        return;
    release_begin(request, buf_bytes(&request->lock_id), machine.id, respond_steady);
    fleetlock_body_deinit(&machine);
}
