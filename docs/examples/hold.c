/* Hold a lock while the work runs.
 * Mount with lost=TERM,grace=5s,lost_scope=renewed to stop the work after a loss. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>

static void unlock(void *lock)
{
    fclose(lock);
}

/* Returns the result of the work, or -1 if it has not run. */
int with_job_lock(int (*work)(unsigned long long token))
{
    FILE *lock;
    unsigned long long token;
    int result;
    while ((lock = fopen("/locks/.wait=30s/job", "r+e")) == NULL) {
        if (errno != EINTR)
            return -1;
    }
    pthread_cleanup_push(unlock, lock); /* Also runs if the thread is canceled. */
    result = fscanf(lock, "%llu", &token) == 1 ? work(token) : -1;
    pthread_cleanup_pop(1);
    return result;
}
