/* Standard locations of the files that `holdfast cluster create` and `join` write. */
#ifndef HOLDFAST_TOOLS_CLI_CORE_PATHS_H
#define HOLDFAST_TOOLS_CLI_CORE_PATHS_H

#define MACHINE_AUTHORITY  "/etc/holdfast/ca"        /* On the inviting machine; root's alone. */
#define MACHINE_NODE_TLS   "/etc/holdfast/tls"       /* The node's, and of the group "holdfast". */
#define MACHINE_MOUNT_TLS  "/etc/holdfast/tls-mount" /* The mount's, which runs as root. */
#define MACHINE_ROOT_TLS   "/etc/holdfast/tls-root"  /* That of root's command line. */
#define MACHINE_NODE_CONF  "/etc/holdfast/node.conf"
#define MACHINE_MOUNT_CONF "/etc/holdfast/mounts/locks.conf"
#define MACHINE_NODE_DATA  "/var/lib/holdfast/node"
#define MACHINE_NODE_OPTIONS                                                                       \
    "/etc/default/holdfastd" /* As in packaging/systemd/holdfastd.service.in. */
#define MACHINE_POLICY "/etc/holdfast/policy.json" /* Of a node that joined; see `policy` below. */
#define MACHINE_LOCKS  "/locks"

#endif
