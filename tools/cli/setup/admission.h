/* What an inviting machine answers to one that wants to join: the rules, without the network.
 *
 * Question and answer are JSON.  The question has the secret of a join word, a request for a certificate, the
 * name of the host, its clock, and for a node its addresses.  The answer has certificates and the members of the
 * cluster, and for a node what must be the same on all; or a sentence that says what to do.  A machine that asks again, since it has not got the answer, gets
 * the same one, and counts once. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_ADMISSION_H
#define HOLDFAST_TOOLS_CLI_SETUP_ADMISSION_H

#include "tools/cli/setup/invitation.h"

#include <jansson.h>

#define ADMISSION_FORMAT      1
#define ADMISSION_CLOCK_S_MAX 1800 /* Certificates begin an hour before they are made. */
#define ADMISSION_DAYS        825

struct admission {
    const char *dir; /* Of the authority (raftstore/tls/authority.h); invitations are below. */
    int64_t now_s;
    /* The members of the cluster: [{"id", "raft", "client"}], the caller's; NULL: a sentence says why not. */
    json_t *(*members)(void *arg, char **ret_message);
    /* What a new node must have as the others do: {"policy", "revoked"}, texts; likewise. */
    json_t *(*shared)(void *arg, char **ret_message);
    /* Has a host an address, as seen from here? */
    bool (*resolves)(void *arg, const char *host);
    void *arg;
};

/* Return: the answer, the caller's.
 *
 * @ret_log: who joined or was refused, as key=value pairs for the log; the caller's. */
json_t *admission_answer(const struct admission *a, struct bytes question, char **ret_log);

/* Where invitations are, below that of the authority; the caller's. */
char *admission_invitations(const char *dir);

#endif
