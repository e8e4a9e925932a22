/* Builds the shell commands that `holdfast doctor` and the setup commands recommend.
 *
 * A recommended command must work when root pastes it on this host.  It therefore ends its line,
 * quotes its arguments, and uses systemd and other optional programs only if the host has them.
 * The caller frees every returned string. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_ADVICE_H
#define HOLDFAST_TOOLS_CLI_SETUP_ADVICE_H

#include "tools/cli/setup/host/host.h"

/* Start a line with a command, or with further text. */
#define ADVICE_RUN  "\n        "
#define ADVICE_TEXT "\n    "

enum host_service { SERVICE_NODE, SERVICE_GATEWAY, SERVICE_JOINS, SERVICE_RENEWAL, SERVICE_MOUNT };

/* Return the process that runs a service, or 0 if there is none or this user cannot inspect it. */
pid_t service_pid(enum host_service service);

/* Run `systemctl VERB` for a service.  @option: may be NULL.
 * Return: false if the command fails or systemd does not run. */
bool service_control(enum host_service service, const char *verb, const char *option);

/* Return `word`, quoted for the shell if necessary. */
char *advice_quote(const char *word);

/* Return a command that starts a service in the background, restarts it, makes it read its files
 * again (starting it if necessary), or prints the end of its log. */
char *advice_start(enum host_service service);
char *advice_restart(enum host_service service);
char *advice_reload(enum host_service service);
char *advice_log(enum host_service service);

/* Return a static hint at how to stop the node of another host, assumed to be set up like this one. */
const char *advice_stop_other_node(void);

/* On a host without systemd, print how to start a service.  @purpose: completes "To ...". */
void advice_print_start(enum host_service service, const char *purpose);

/* Return a command that mounts `dir` with the configuration file `file`, without systemd. */
char *advice_mount(const char *file, const char *dir);

/* Return a command that creates a system user. */
char *advice_add_user(const char *name);

/* Return a command of several lines that undoes `cluster create` and `join`.  It stops the services
 * and moves the files that those commands wrote, but no others, to a new directory. */
char *advice_leave(void);

/* Return the steps that make this host, whose node is no longer a member, join with a new id. */
char *advice_join_again(void);

/* Return the steps that make this host's node, mount or gateway join again with a new key. */
char *advice_new_key(enum identity_kind kind);

#endif
