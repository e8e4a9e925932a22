/* Runs docs/examples/hold.c as a service. tests/e2e/lib/example_table.py describes the protocol. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

int with_job_lock(int (*work)(unsigned long long token, int fd));

static int work(unsigned long long token, int fd)
{
    if (fsync(fd) != 0)
        return -1;
    printf("begin %llu\n", token);
    FILE *control = fopen("control", "r");
    if (control == NULL)
        return -1;
    int order = fgetc(control);
    fclose(control);
    for (; order == 'l'; usleep(10000)) {
        if (fsync(fd) != 0)
            return -1;
    }
    if (order == 'o' && fork() == 0)
        _exit((int)sleep(600));
    if (order == 'e') {
        if (fork() == 0)
            return 0; /* The child exits when its only thread returns. */
        wait(NULL);
        return work(token, fd);
    }
    if (order == 'c')
        pthread_cancel(pthread_self());
    usleep(1000);
    printf("end %llu\n", token);
    return order == 'f';
}

static void *task(void *rounds)
{
    for (long i = strtol(rounds, NULL, 10); i > 0; i--) {
        if (with_job_lock(work) != 0)
            printf("error %m\n");
    }
    return NULL;
}

static int call_with_timeouts(void)
{
    while (getchar() != EOF) {
        pthread_t thread;
        pthread_create(&thread, NULL, task, "1");
        sleep(1);
        pthread_cancel(thread);
        puts("timeout");
        pthread_join(thread, NULL);
        puts("returned");
    }
    return 0;
}

int main(int argc, char **argv)
{
    setlinebuf(stdout);
    if (argc == 2 && strcmp(argv[1], "timeout") == 0)
        return call_with_timeouts();
    if (argc != 3)
        return 2;
    long tasks = strtol(argv[1], NULL, 10);
    pthread_t threads[tasks];
    for (long i = 0; i < tasks; i++)
        pthread_create(&threads[i], NULL, task, argv[2]);
    for (long i = 0; i < tasks; i++)
        pthread_join(threads[i], NULL);
    puts("idle");
    return getchar() != EOF;
}
