/* Configures malloc to return memory to the system after a load peak.
 *
 * glibc raises its thresholds whenever a large block is freed: after a 16 MiB queue, it permanently
 * keeps up to 32 MiB free. Fixed thresholds prevent that in long-running daemons. */
#ifndef HOLDFAST_BASE_MEMORY_H
#define HOLDFAST_BASE_MEMORY_H

/* Blocks of at least this size use mmap() and are unmapped when freed. */
#define MEMORY_MAPPED_BYTES (1 << 20)
/* Free memory beyond this size at the top of a heap is returned to the system. */
#define MEMORY_SPARE_BYTES (4 << 20)

/* Set the malloc thresholds. Call once at the start of main(). Does nothing without glibc. */
void memory_init(void);

#endif
