/* Hold a lock while the work runs.
 * The mount stops the work after a loss. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

struct job_lock {
    FILE *file;
    pid_t pid;
};

static void unlock(void *argument)
{
    struct job_lock *lock = argument;
    if (getpid() == lock->pid) /* A forked child must neither keep nor release the lock. */
        flock(fileno(lock->file), LOCK_UN);
    fclose(lock->file);
}

/* Returns the result of the work, or -1 if it has not run: errno is then EAGAIN if the lock stayed
 * busy, and ETIMEDOUT in an outage. In the work, fsync(fd) fails after a loss. */
int with_job_lock(int (*work)(unsigned long long token, int fd))
{
    struct job_lock lock = {.pid = getpid()};
    unsigned long long token;
    int result;
    /* Without "c", glibc can leak the descriptor if the thread is canceled during the open. */
    while ((lock.file = fopen("/locks/.wait=30s/job", "r+ec")) == NULL) {
        if (errno != EINTR)
            return -1;
    }
    pthread_cleanup_push(unlock, &lock); /* Also runs if the thread is canceled. */
    pthread_testcancel();
    result = fscanf(lock.file, "%llu", &token) == 1 ? work(token, fileno(lock.file)) : -1;
    pthread_cleanup_pop(1);
    return result;
}
