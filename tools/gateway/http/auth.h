/* Who calls, and whether they may: the guard (raftstore/auth/authenticator.h) before the handlers. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_AUTH_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_AUTH_H

#include "tools/gateway/http/request.h"

/* An audit line of a refusal that this gateway decided itself: what nodes refuse, they tell.
 *
 * @what: the verb or call; @reason: a sentence. */
void access_audit(const struct call *call,
                  const char *what,
                  struct bytes lock_id,
                  const char *reason);

/* An audit line of a request to break a lock that the nodes are asked for: they tell what became of
 * it, and of the gateway's client only the subject.  The log has it, too.
 *
 * @token: 0 = of all who hold it; @reason: of who asks, in words of his own; empty: none was given. */
void access_audit_break(const struct call *call,
                        struct bytes lock_id,
                        uint64_t token,
                        struct bytes reason);

/* The head came: find out who calls, as far as that can be.  Who surely may not enter is answered,
 * so that his body need not be kept. */
void access_look(struct call *call);

/* Find out who calls (if it is not known yet) and take from the subject's bucket, then call `next`
 * once: at once, or later when the keys had to be fetched again.  A call that is refused is
 * answered instead. */
void access_enter(struct call *call, void (*next)(struct call *call));

/* May this browser have the page for people?  It needs no token; but without any, only names of
 * loopback lead to it, as to the API.  False: the call is answered. */
bool access_may_open_page(struct call *call);

/* May the caller do that?  False: the call is answered. */
bool access_may(struct call *call, enum policy_verb verb, struct bytes lock_id);

/* The same, but this answers nothing, and nobody is told. */
bool access_could(const struct call *call, enum policy_verb verb, struct bytes lock_id);

/* As access_may(), for what changes a lock; takes from the owner_id's bucket as well. */
bool access_may_change(struct call *call, struct bytes lock_id, struct bytes owner_id);

/* For a request that is as much work as several: take as often again from the buckets of subject and owner_id.  It is
 * let in; what they lack, the next ones have to wait for. */
void access_charge(struct call *call, struct bytes owner_id, unsigned times);

/* May the caller see that this lock is held?  Answers nothing. */
bool access_sees(const struct call *call, struct bytes lock_id);

#endif
