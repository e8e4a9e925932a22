/* Standard locations of the files that `holdfast cluster create` and `join` write. */
#ifndef HOLDFAST_TOOLS_CLI_CORE_PATHS_H
#define HOLDFAST_TOOLS_CLI_CORE_PATHS_H

#define MACHINE_AUTHORITY "/etc/holdfast/ca"  /* The CA, on the inviting host; root only. */
#define MACHINE_NODE_TLS  "/etc/holdfast/tls" /* Node certificate; group "holdfast". */
/* Certificate of the mount, which runs as root. */
#define MACHINE_MOUNT_TLS  "/etc/holdfast/tls-mount"
#define MACHINE_ROOT_TLS   "/etc/holdfast/tls-root" /* Certificate that root uses for the CLI. */
#define MACHINE_NODE_CONF  "/etc/holdfast/node.conf"
#define MACHINE_MOUNT_CONF "/etc/holdfast/mounts/locks.conf"
#define MACHINE_NODE_DATA  "/var/lib/holdfast/node"
#define MACHINE_NODE_OPTIONS                                                                       \
    "/etc/default/holdfastd" /* Must match packaging/systemd/holdfastd.service.in. */
#define MACHINE_POLICY "/etc/holdfast/policy.json" /* Policy that a node receives when it joins. */
#define MACHINE_LOCKS  "/locks"

#endif
