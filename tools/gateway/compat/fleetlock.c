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
#include "raftstore/wire/codes.h"
#include "raftstore/wire/pack.h"
#include "tools/gateway/api/acquire.h"
#include "tools/gateway/api/handlers.h"
#include "tools/gateway/api/lock_query.h"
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
static bool read_machine(struct call *call, struct fleet_body *ret)
{
    const char *header =
        MHD_lookup_connection_value(call->mhd, MHD_HEADER_KIND, "fleet-lock-protocol");
    if (header == NULL || strcasecmp(header, "true") != 0) {
        call_problem(
            call, &PROBLEM_BAD_REQUEST,
            "the header 'fleet-lock-protocol: true' is missing: was this request meant for "
            "somebody else?");
        return false;
    }
    const char *wrong = fleet_body_read(&call->body, ret);
    if (wrong != NULL) {
        call_problem(call, &PROBLEM_BAD_REQUEST, "%s", wrong);
        return false;
    }
    buf_add(&call->lock_id, LOCKS, strlen(LOCKS));
    buf_add(&call->lock_id, ret->group.data, ret->group.size);
    wrong = lock_name_is_tree(buf_bytes(&call->lock_id))
                ? "that is the lock of all groups"
                : lockid_problem(buf_bytes(&call->lock_id));
    if (wrong != NULL)
        call_problem(call, &PROBLEM_BAD_LOCK_ID, "the group can't be a part of a lock's name: %s",
                     wrong);
    bool may = wrong == NULL && access_may_change(call, buf_bytes(&call->lock_id), ret->id);
    if (!may)
        fleet_body_deinit(ret);
    return may;
}

static void refuse_slot(struct call *call, const Hf__Hold *holder, const char *why)
{
    struct buf machine = BUF_INIT;
    if (holder != NULL)
        owner_show(pack_bytes(holder->owner), &machine);
    if (why != NULL)
        call_problem(call, &PROBLEM_HELD, "%s", why);
    else if (holder == NULL)
        call_problem(
            call, &PROBLEM_HELD,
            "no slot of this group is free: somebody waits for it, or for all groups, or had "
            "it a moment ago");
    else
        call_problem(call, &PROBLEM_HELD, "all slots of this group are taken, one by %.*s",
                     (int)machine.size, (const char *)machine.data);
    buf_deinit(&machine);
}

void handle_pre_reboot(struct call *call)
{
    const struct options *o = call->gw->options;
    struct fleet_body machine;
    if (!read_machine(call, &machine))
        return;
    const struct acquire_terms terms = {
        .note = bytes_str("reboots"),
        .ttl_ms = o->fleetlock_lease_ms,
        .mode = WIRE_MODE_EXCLUSIVE,
        .limit = fleet_slots_of(&o->fleetlock_slots, machine.group),
    };
    acquire_begin(call, buf_bytes(&call->lock_id), machine.id, &terms, refuse_slot);
    fleet_body_deinit(&machine);
}

/* Handle a steady-state request that released nothing.  It succeeds unless another subject holds
 * the machine's slot. */
static void
answer_steady(struct call *call, const struct problem *p, const Hf__Hold *holder, const char *why)
{
    (void)holder;
    if (p == &PROBLEM_OTHER_SUBJECT) {
        access_audit(call, "release", buf_bytes(&call->lock_id), why);
        call_problem(call, p, "%s", why);
        return;
    }
    struct buf o = json_begin();
    json_add_bool(&o, "released", false);
    call_answer_json(call, 200, &o);
}

void handle_steady_state(struct call *call)
{
    struct fleet_body machine;
    if (!read_machine(call, &machine))
        return;
    release_begin(call, buf_bytes(&call->lock_id), machine.id, answer_steady);
    fleet_body_deinit(&machine);
}
