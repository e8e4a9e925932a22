/* An SQLite VFS that fails or delays chosen writes and syncs, or discards unsynced data. */
#ifndef HOLDFAST_TESTS_FAULT_VFS_H
#define HOLDFAST_TESTS_FAULT_VFS_H

#include <stdint.h>

/* Become SQLite's default VFS for what is opened from now on; once a process. */
void fault_vfs_install(void);

/* Fail the nth write or sync from now on (1 = the next), and all after it, with this SQLite result
 * code; 0 = none. */
void fault_vfs_fail(unsigned nth, int write_code, int sync_code);
bool fault_vfs_failed(void);    /* True once a fault has been injected. */
unsigned fault_vfs_count(void); /* Writes and syncs since the last fault_vfs_fail(). */

/* Block every sync of a file whose path ends in `suffix` until fault_vfs_pass(). NULL disables
 * blocking and releases all blocked syncs. */
void fault_vfs_hold(const char *suffix);
void fault_vfs_await_held(void); /* Wait until a sync is blocked. */
void fault_vfs_pass(void);       /* Release the blocked sync. */

/* From now on remember what each write replaced, until its file is synced. */
void fault_vfs_track(void);

/* Simulate a power loss: randomly keep or undo each 512-byte sector of every unsynced write.
 * Writes of other threads then block forever, so the caller must exit. */
void fault_vfs_cut(uint64_t seed);

#endif
