/* Uses /proc to list the threads and children of a process.  The cost does not depend on unrelated
 * processes, and no read blocks during an exec. */
#ifndef HOLDFAST_FS_SYS_PROCESS_TREE_H
#define HOLDFAST_FS_SYS_PROCESS_TREE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* All zeros is an empty list.  The owner frees `ids`. */
struct id_list {
    uint32_t *ids;
    size_t n;
};

void id_list_add(struct id_list *l, uint32_t id);

/* Append at most `n_max` numeric entries of the directory /proc/PID/NAME. */
void process_list_entries(uint32_t pid, const char *name, size_t n_max, struct id_list *out);

/* Return the number of a process's threads, or 0 if it is unknown. */
size_t process_count_threads(uint32_t pid);

/* Return the size of a process's descriptor table, or 0 if it is unknown. */
size_t process_descriptor_slots(uint32_t pid);

/* Append the children of thread `tid`, and of at most `n_threads` threads of its process.  A kernel
 * without CONFIG_PROC_CHILDREN needs a search of all processes, which `n_threads` = 0 omits. */
void process_list_children(uint32_t tid, size_t n_threads, struct id_list *out);

/* Return the state letter of a thread, as in ps(1), or 0 if it is unknown. */
char process_state(uint32_t tid);

#endif
