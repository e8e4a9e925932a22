/* Wakes a libuv event loop from another thread.
 *
 * This replaces uv_async_t, which can busy-wait: if the loop handles it while the sender is between
 * setting the flag and finishing the write, libuv spins for about 50 us and then yields until the
 * sender runs. That is common, because the write often wakes the loop on the sender's CPU. */
#ifndef HOLDFAST_STORE_WAKEUP_H
#define HOLDFAST_STORE_WAKEUP_H

#include <uv.h>

struct wakeup;

/* Create a wake-up handle.
 *
 * @cb: called on the loop after one or more wakeup_send() calls, whose prior writes it sees.
 * Return: 0 or a negative errno. */
int wakeup_new(uv_loop_t *loop, void (*cb)(void *arg), void *arg, struct wakeup **ret_wakeup);

/* Wake the loop. Safe from any thread until wakeup_free() is called. */
void wakeup_send(struct wakeup *w);

/* Close the handle from the loop's thread. No callback follows; the memory is freed when the loop
 * runs again. NULL is accepted. */
void wakeup_free(struct wakeup *w);

#endif
