/* Prints the messages of `holdfast run` while its job runs.
 *
 * Standard error can be a file on a server that has stopped responding.  A thread therefore writes
 * each message, so that renewals and signals stay on time.  A job causes only a few messages. */
#include "tools/cli/run/run.h"

#include <pthread.h>
#include <stdlib.h>

#define STACK_BYTES (256u * 1024u)

struct message {
    char *text;
    struct message *previous;
    pthread_t thread;
    bool has_thread; /* Otherwise the text is printed before the next message, or at the end. */
};

static struct message *newest;

static void *print(void *arg);

/* Wait until a message and all earlier ones have been printed, and free it. */
static void finish(struct message *m)
{
    if (m == NULL)
        return;
    if (m->has_thread)
        (void)pthread_join(m->thread, NULL); /* Cannot fail. */
    else
        (void)print(m);
    free(m->text);
    free(m);
}

static void *print(void *arg)
{
    const struct message *m = arg;
    finish(m->previous);
    cli_report("%s", m->text);
    return NULL;
}

void run_report(const char *format, ...)
{
    struct message *m = xcalloc(1, sizeof *m);
    pthread_attr_t attributes;
    va_list args;
    va_start(args, format);
    m->text = xvasprintf(format, args);
    va_end(args);
    m->previous = newest;
    (void)pthread_attr_init(&attributes); /* Cannot fail on Linux. */
    (void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
    m->has_thread = pthread_create(&m->thread, &attributes, print, m) == 0;
    (void)pthread_attr_destroy(&attributes);
    newest = m;
}

void run_finish_reports(void)
{
    finish(newest);
    newest = NULL;
}
