/* Levels: what may be said to a cluster whose programs are of several versions.
 *
 * Every op, flag and field of a Command belongs to a level, and the lock table has one: the newest
 * that all members know, standbys included (raised by LOCK_OP_LEVEL, see replica_level.c).  The
 * leader takes a command only if its level is not above the table's.  So no replica ever applies
 * what it does not understand, and until the level is raised a node can go back to the version
 * before.
 *
 * Level 0 is what every program knows, those that don't know of levels too.  A change of what a
 * command means needs a level as well: the state machine asks lock_level() where it decides.
 *
 * To add an op, a flag or a field: name its level in level.c (a unit test fails for one that has
 * none).  The first of a release opens a new level: raise LEVEL_NEWEST, and say in level.c which
 * release knows it. */
#ifndef HOLDFAST_WIRE_LEVEL_H
#define HOLDFAST_WIRE_LEVEL_H

#include "raftstore/base/bytes.h"

#include <stdint.h>

#define LEVEL_NEWEST  5u         /* That this program knows. */
#define LEVEL_UNKNOWN UINT32_MAX /* Of what this program does not know. */

/* The level of a packed Command: the highest of its op, flags, kind and fields.  LEVEL_UNKNOWN for
 * bytes that are no message, too. */
uint32_t level_of_command(struct bytes packed);

/* The first release that knows a level: "0.2.0"; for a newer one than ours "a newer version". */
const char *level_version(uint32_t level);

/* The oldest level that clients (mounts, gateways, the CLI) of a cluster of this level must know. */
uint32_t level_clients_min(uint32_t level);

/* The level of a single op, kind, flag (by its bit's number) or field (by its number);
 * LEVEL_UNKNOWN where none is named. */
uint32_t level_of_op(uint32_t op);
uint32_t level_of_kind(uint32_t kind);
uint32_t level_of_flag(unsigned bit);
uint32_t level_of_field(uint32_t field);

/* The level that a client must know to be told of something that happened (enum wire_effect): older
 * programs would take it for nothing, or for something else. */
uint32_t level_of_effect(uint32_t effect);

#endif
