/* SipHash-2-4 (Aumasson and Bernstein, 2012), a keyed hash that resists collision attacks. */
#ifndef HOLDFAST_AUTH_SIPHASH_H
#define HOLDFAST_AUTH_SIPHASH_H

#include "raftstore/base/bytes.h"

#include <stdint.h>

uint64_t siphash(const uint64_t key[2], struct bytes data);

#endif
