/* Runs docs/examples/hold.c as a service. tests/e2e/lib/example_table.py describes the protocol. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int with_job_lock(int (*work)(unsigned long long token));

static int work(unsigned long long token)
{
    printf("begin %llu\n", token);
    FILE *control = fopen("control", "r");
    if (control == NULL)
        return -1;
    int order = fgetc(control);
    fclose(control);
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

int main(int argc, char **argv)
{
    if (argc != 3)
        return 2;
    long tasks = strtol(argv[1], NULL, 10);
    pthread_t threads[tasks];
    setlinebuf(stdout);
    for (long i = 0; i < tasks; i++)
        pthread_create(&threads[i], NULL, task, argv[2]);
    for (long i = 0; i < tasks; i++)
        pthread_join(threads[i], NULL);
    puts("idle");
    return getchar() != EOF;
}
