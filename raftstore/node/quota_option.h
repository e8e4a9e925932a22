/* Parse holdfastd's --quota NAME=N option. */
#ifndef HOLDFAST_NODE_QUOTA_OPTION_H
#define HOLDFAST_NODE_QUOTA_OPTION_H

#include "raftstore/lock/lock.h"

/* Set one quota.  Return: -1 on success; otherwise the exit status, after printing the error. */
int quota_option_parse(const char *text, struct lock_limits *quotas);

#endif
