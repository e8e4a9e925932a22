/* Uses /proc to list the threads and children of a process.  The cost does not depend on unrelated
 * processes, and no read blocks during an exec. */
#ifndef HOLDFAST_BASE_PROCESS_TREE_H
#define HOLDFAST_BASE_PROCESS_TREE_H

#include <stddef.h>
#include <stdint.h>

/* All zeros is an empty list.  The owner frees `ids`. */
struct id_list {
    uint32_t *ids;
    size_t n, n_alloc;
};

void id_list_add(struct id_list *l, uint32_t id);
bool id_list_has(const struct id_list *l, uint32_t id);

/* Return true if this errno from /proc means that a process has exited or is hidden (hidepid=). */
bool process_is_absent(int error);

/* Append at most `n_max` numeric entries of the directory /proc/PID/NAME.
 * Return: 0, or a negative errno. */
int process_list_entries(uint32_t pid, const char *name, size_t n_max, struct id_list *out);

/* Append all visible processes of the host.  Return: 0, or a negative errno. */
int process_list_all(struct id_list *out);

/* Append at most `n_max` visible processes with a PID above `after` and up to `last`, in ascending
 * order.  Threads and exited processes cost no system call.  Return: 0, or a negative errno. */
int process_list_range(uint32_t after, uint32_t last, size_t n_max, struct id_list *out);

/* Return the parent of a process, or 0 if it is unknown. */
uint32_t process_parent_of(uint32_t pid);

/* Return the number of a process's threads, or 0 if it is unknown. */
size_t process_count_threads(uint32_t pid);

/* Return the process that a thread belongs to, or 0 if it is unknown. */
uint32_t process_leader_of(uint32_t tid);

/* Append the children of thread `tid`, and of at most `n_threads` threads of its process.  A kernel
 * without CONFIG_PROC_CHILDREN needs a search of all processes, which `n_threads` = 0 omits.
 *
 * Return: false if an error such as ENOMEM may have hidden a child. */
bool process_list_children(uint32_t tid, size_t n_threads, struct id_list *out);

/* Return the state letter of a thread, as in ps(1), or 0 if it is unknown. */
char process_state(uint32_t tid);

/* Append the visible children of a process by reading the parent of every process.  This also works if
 * hidepid= hides `parent`.  Return: false if the list may be incomplete. */
bool process_search_children(uint32_t parent, struct id_list *out);

/* The name of the process between `holdfast run` and its command. */
#define PROCESS_RUN_GUARD "run-guard"

#endif
