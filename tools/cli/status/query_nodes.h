/* What the nodes of a cluster say of themselves, and what is wrong with it.
 *
 * query_nodes.c asks every member itself, all at once, so that one that is down or cut off shows;
 * health.c judges the answers, and asks nobody. */
#ifndef HOLDFAST_TOOLS_CLI_STATUS_QUERY_NODES_H
#define HOLDFAST_TOOLS_CLI_STATUS_QUERY_NODES_H

#include "tools/cli/core/cli.h"

#define SURVEY_NODES_MAX 32

struct survey_node {
    struct survey *survey;
    uint64_t id; /* 0 = not known: found by its address only. */
    int role;    /* Hf__Member__Role; -1 = not known. */
    char address[300];
    struct client *client; /* While it is asked. */
    Hf__QueryReply *reply; /* Owned: with the members as it sees them; NULL = no answer. */
    Hf__Status *status;    /* In `reply`; NULL = no answer. */
    char error[300];       /* Why there is none, or why it did not do what it was told. */
    bool votes;            /* As it says itself. */
    bool cut_off;          /* The leader knows levels, but not this node's: it is not connected. */
    uint64_t silent_ms;    /* Since when the leader has heard nothing of it. */
    int told;              /* What came of survey_tell(), as client_reply.status. */
};

struct survey {
    struct survey_node nodes[SURVEY_NODES_MAX];
    unsigned n;
    unsigned n_open; /* Not yet answered. */
    unsigned n_clients;
    bool done;
    bool closed;
    bool majority;     /* MEMBERS was answered. */
    unsigned n_voters; /* As the nodes say; 0 = none said. */
};

/* ---- query_nodes.c ----------------------------------------------------------------------------- */

/* Ask all members for their status; without a majority those whose addresses we know.
 *
 * @ret_survey: for survey_free(); only with EXIT_DONE, and then at least one node has answered.
 * Return: EXIT_DONE; else a sentence about `what` is printed. */
int survey_make(struct cli *cli, const char *what, struct survey **ret_survey);
void survey_free(struct survey *s);

/* Ask the nodes at these addresses for their status, and nobody else.
 *
 * Return: owned; none of them need have answered. */
struct survey *survey_ask(struct cli *cli, const char *addresses);

/* Ask each node that has answered, and for which `fit` is true, for the same.  What came of it is
 * in its `told` and `error`. */
void survey_tell(struct cli *cli,
                 struct survey *s,
                 Hf__Admin__What what,
                 bool (*fit)(const struct survey_node *node));

/* ---- health.c ----------------------------------------------------------------------------- */

/* The node whose counts are shown: the leader, else the one that has applied most; NULL: none. */
const struct survey_node *survey_best(const struct survey *s);

/* Does a certificate end so soon that somebody has to know? */
#define SURVEY_CERTIFICATE_S (INT64_C(14) * 86400)

/* One of the figures without a place of their own in a status; 0 = the node does not tell it. */
uint64_t survey_metric(const Hf__Status *status, const char *name);

/* Is a disk nearly full? */
bool survey_disk_is_low(uint64_t free_bytes, uint64_t size_bytes);

/* Equal index, different state: that must never be. */
bool survey_tables_differ(const struct survey *s);

/* The cluster's level, the newest that one of its nodes knows, and what keeps it from that: an array
 * of texts, empty if nothing does. */
uint32_t survey_level(const struct survey *s);
uint32_t survey_level_newest(const struct survey *s);
json_t *survey_level_kept_by(const struct survey *s);

/* The same as a line for people. */
void survey_print_level(const struct survey *s);

/* What is wrong: an array of {"problem": WORD, "node": ID, "text": SENTENCE}, without "node" if it is
 * about all.
 *
 * @now_s: since 1970.  @own_expires_s: when our own certificate ends; 0 = there is none. */
json_t *survey_problems(const struct survey *s, int64_t now_s, int64_t own_expires_s);

#endif
