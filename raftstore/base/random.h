/* Random numbers for jitter and identifiers. Never use them inside the replicated state machine. */
#ifndef HOLDFAST_BASE_RANDOM_H
#define HOLDFAST_BASE_RANDOM_H

#include <stdint.h>

/* A seedable splitmix64 generator (Steele, Lea and Flood, 2014), which makes runs reproducible. */
struct random {
    uint64_t state; /* Any value is a valid seed. */
};

/* The next 64 random bits. */
uint64_t random_next(struct random *r);

/* A number in [0, bound); bound must not be 0. */
uint64_t random_below(struct random *r, uint64_t bound);

/* 64 bits from the operating system; for seeds and identities. */
uint64_t random_system(void);

#endif
