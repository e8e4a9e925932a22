/* Tests the search for a holder's blocked threads. */
#include "fs/host/sys/blocked_threads.h"
#include "tests/unit/support/test.h"

#include <pthread.h>
#include <unistd.h>

#define N_THREADS 200u
#define BUDGET    10u

static pthread_barrier_t barrier;

static void *wait_at_barrier(void *arg)
{
    (void)pthread_barrier_wait(&barrier);
    return arg;
}

static void count_main_thread(void *arg, pid_t thread, bool awaits_reply)
{
    (void)awaits_reply;
    *(unsigned *)arg += thread == getpid();
}

/* Run a search of this process to its end, and free it.  Return: the number of steps. */
static unsigned finish(struct blocked_search *s, unsigned budget, unsigned *n_found)
{
    unsigned n_steps = 1;
    while (!blocked_search_step(s, -1, &(unsigned){budget}, n_found))
        n_steps++;
    blocked_search_free(s);
    return n_steps;
}

static struct blocked_search *new_search(void)
{
    return blocked_search_new((uint32_t)getpid(), count_main_thread);
}

TEST(step_examines_no_more_threads_than_its_budget)
{
    pthread_t threads[N_THREADS];
    assert_int_equal(pthread_barrier_init(&barrier, NULL, N_THREADS + 1), 0);
    for (unsigned i = 0; i < N_THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, wait_at_barrier, NULL), 0);
    unsigned n_steps = finish(new_search(), BUDGET, &(unsigned){0});
    (void)pthread_barrier_wait(&barrier);
    for (unsigned i = 0; i < N_THREADS; i++)
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    assert_uint_in_range(n_steps, N_THREADS / BUDGET, 2 * N_THREADS / BUDGET);
}

TEST(running_thread_is_found_only_after_the_first_step)
{
    unsigned n_found = 0;
    assert_int_equal(finish(new_search(), 2 * N_THREADS, &n_found), 1);
    assert_int_equal(n_found, 0);
    (void)finish(new_search(), 1, &n_found);
    assert_int_equal(n_found, 1);
}

TEST(excluded_thread_is_not_found)
{
    unsigned n_found = 0;
    struct blocked_search *s = new_search();
    assert_true(blocked_search_exclude(s, getpid()));
    assert_false(blocked_search_exclude(s, getpid()));
    (void)finish(s, 1, &n_found);
    assert_int_equal(n_found, 0);
}
