/* A private temporary directory that is removed however this process ends, even by SIGKILL. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_SECRET_DIR_H
#define HOLDFAST_TOOLS_CLI_SETUP_SECRET_DIR_H

#include <sys/types.h>

struct secret_dir {
    char path[32];
    pid_t cleaner; /* Removes the directory when the pipe is written to or closed. */
    int pipe[2];
    struct secret_dir *outer; /* The directory that was created before this one, or NULL. */
};

/* Return: NULL with errno set on failure. */
struct secret_dir *secret_dir_create(void);

/* Remove and free the directory that was created last.  Accepts NULL. */
void secret_dir_remove(struct secret_dir *d);

#endif
