/* The records of leases (fs/saved.h), and leases from the records of another daemon. */
#ifndef HOLDFAST_FS_LEASE_SAVED_H
#define HOLDFAST_FS_LEASE_SAVED_H

#include "fs/leases.h"

extern const struct saved_type lease_saved_type;

#endif
