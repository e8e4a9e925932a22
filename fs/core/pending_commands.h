/* Commands that the daemon before this one had given to its client, and that have no answer yet
 * (raftstore/client/resume.h).
 *
 * The kernel asks for everything again that it waits for, and whoever is asked again goes on with the command that was
 * given for that: with its place in the queue, and with the one result that there is.  So nothing is done twice, and
 * what was done is not taken for a failure.  All of that happens before anybody is asked for anything new; what is left
 * then was for requests that had their answer, or that were given up: inherited_settle(). */
#ifndef HOLDFAST_FS_CORE_PENDING_COMMANDS_H
#define HOLDFAST_FS_CORE_PENDING_COMMANDS_H

#include "fs/core/fs.h"
#include "raftstore/client/resume.h"

struct inherited;

struct inherited_command {
    uint64_t handle; /* For client_claim(). */
    const Hf__Command *command;
    bool claimed; /* Somebody goes on with it. */
    TAILQ_ENTRY(inherited_command) link;
};

/* Find them, before anybody gives the client a command. */
void inherited_begin(struct fs *fs);

/* The one that asks for the same lock, or gives the same back, for the same owner: not counting how a new file would
 * look, which may have been learned since.
 *
 * Return: for inherited_claim(); NULL: nobody has to go on with any. */
struct inherited_command *inherited_lock(struct fs *fs, const Hf__Command *command);

/* Likewise the one that was given for a request that does `op` to a name.  @to: its other name; NULL: it has none. */
struct inherited_command *
inherited_at(struct fs *fs, uint32_t op, const char *path, const char *to);

/* Go on with it: its outcome comes to `cb`.  Return: as client_claim(). */
int inherited_claim(struct fs *fs,
                    struct inherited_command *c,
                    uint64_t timeout_ms,
                    client_result_cb cb,
                    void *arg);

/* Forget them; the mount ends. */
void inherited_end(struct fs *fs);

/* Return true for a command of flock or fcntl. */
bool inherited_is_lock(const Hf__Command *command);

/* Visit the commands that no request has claimed, in their original order for each path. */
void inherited_each_unclaimed(struct fs *fs,
                              void (*visit)(struct fs *fs, const Hf__Command *command));

#endif
