/* CRC-64/XZ checksum for snapshots that are transferred between nodes.
 *
 * This checksum detects corruption in transit. The checksums inside a snapshot detect corruption on
 * disk. */
#ifndef HOLDFAST_NODE_CHECKSUM_H
#define HOLDFAST_NODE_CHECKSUM_H

#include <stddef.h>
#include <stdint.h>

/* Return `sum` extended over `size` more bytes. The initial sum is 0. */
uint64_t checksum_add(uint64_t sum, const void *data, size_t size);

#endif
