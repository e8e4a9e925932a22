/* Serializes leases into the records that survive a daemon restart (fs/host/saved/saved.h). */
#ifndef HOLDFAST_FS_STATE_LEASE_LEASE_SAVED_H
#define HOLDFAST_FS_STATE_LEASE_LEASE_SAVED_H

#include "fs/state/lease/lease_table.h"

extern const struct saved_type lease_saved_type;

#endif
