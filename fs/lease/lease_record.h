/* The records of leases (fs/state/record.h), and leases from the records of another daemon. */
#ifndef HOLDFAST_FS_LEASE_LEASE_RECORD_H
#define HOLDFAST_FS_LEASE_LEASE_RECORD_H

#include "fs/lease/lease_table.h"

extern const struct saved_type lease_saved_type;

#endif
