/* A digest of a policy's contents, with which `holdfast status` compares the policies of nodes. */
#ifndef HOLDFAST_AUTH_POLICY_DIGEST_H
#define HOLDFAST_AUTH_POLICY_DIGEST_H

#include "raftstore/auth/policy.h"

#include <stdint.h>

/* Return a digest of the policy's rules and bindings, which is never 0.  It does not depend on their
 * order, repetition or formatting.  Nodes of different versions must compute the same value. */
uint64_t policy_digest(const struct policy *policy);

#endif
