/* `holdfast doctor`: what is wrong with Holdfast on this host and in its cluster, and what mends it.
 * It changes nothing, and nothing that hangs holds it up for more than some seconds.
 *
 *     doctor.c           the command: who is asked in which order; what is printed
 *     check_options.c   the options of this host's node
 *     check_host.c      its user, certificates and data directory
 *     check_mounts.c    mounts, and those that /etc/fstab and services promise
 *     check_cluster.c   what the nodes say of themselves and of each other; clocks
 *     tools/cli/core/probe.c     names and ports, and files that may never answer */
#ifndef HOLDFAST_TOOLS_CLI_DOCTOR_DOCTOR_H
#define HOLDFAST_TOOLS_CLI_DOCTOR_DOCTOR_H

#include "tools/cli/core/probe.h"
#include "tools/cli/status/query_nodes.h"

struct doctor {
    struct cli *cli;
    bool is_named; /* Somebody said which cluster it is about. */
    json_t *findings;
    json_t *looked_at; /* Texts. */
    json_t *
        starts; /* Of each mount that will be mounted again: dir, file and source, as that file has it. */
};

/* One thing that is wrong.  Both texts are owned by the callee from now on.
 *
 * @word: of one kind of finding, for programs.
 * @remedy: commands, or what else there is to do. */
void doctor_find(struct doctor *d, const char *word, char *text, char *remedy);

/* Something was there to be looked at.  Takes the text over. */
void doctor_looked_at(struct doctor *d, char *text);

/* ---- check_options.c ----------------------------------------------------------------------- */

struct doctor_member {
    uint64_t id;
    char *raft, *client; /* Owned. */
};

/* This host's node, as its options have it. */
struct doctor_node {
    bool there;
    bool is_service;           /* By the file of the systemd unit, not by the command line. */
    uint64_t id;               /* 0 = not given. */
    char *data, *tls, *policy; /* Owned; NULL = not given. */
    bool tls_works;
    struct doctor_member members[SURVEY_NODES_MAX];
    unsigned n_members;
};

/* Read and judge the options behind "--", or else those of the service, if there is one. */
void doctor_options(struct doctor *d, struct doctor_node *ret);
void doctor_node_deinit(struct doctor_node *node);

/* Its own addresses; NULL: not given. */
const struct doctor_member *doctor_node_self(const struct doctor_node *node);

/* ---- check_host.c -------------------------------------------------------------------------- */

void doctor_host(struct doctor *d, struct doctor_node *node);

/* Has it no data, as far as can be seen? */
bool doctor_data_is_empty(const struct doctor_node *node);

/* The certificate of a directory: is all there, does it fit together, for how long?
 *
 * @name: whom it must name, as "node/1"; or its kind, "mount".
 * @reload: what makes its user read it again.
 * Return: it can be used. */
bool doctor_certificate(struct doctor *d, const char *dir, const char *name, const char *reload);

/* ---- check_mounts.c ------------------------------------------------------------------------ */

/* By which mount, or with what is said of one, the cluster can be asked; NULL: by none. */
struct doctor_way {
    char *mount;  /* Owned: it answers. */
    char *source; /* Owned: HOST:PORT,... of one that does not. */
    char *tls;    /* Owned: its certificates. */
    bool tls_works;
};

void doctor_mounts(struct doctor *d, struct doctor_way *ret_way);
void doctor_way_deinit(struct doctor_way *way);

/* Will those mounts find the cluster when they start again?  While they run they learn of nodes that come. */
void doctor_next_start(struct doctor *d, const struct survey *s);

/* ---- check_cluster.c ----------------------------------------------------------------------- */

/* @node: this host's, if it is there. */
void doctor_cluster(struct doctor *d, const struct doctor_node *node);

#endif
