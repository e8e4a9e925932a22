/* The limit on the size of a cluster, from which every list of nodes takes its own limit. */
#ifndef HOLDFAST_WIRE_MEMBERS_H
#define HOLDFAST_WIRE_MEMBERS_H

#define WIRE_MEMBERS_MAX 32u /* Voters, standbys and spares together. */

#endif
