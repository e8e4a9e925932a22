/* Standard locations of the files that `holdfast cluster create` and `join` write. */
#ifndef HOLDFAST_TOOLS_CLI_CORE_PATHS_H
#define HOLDFAST_TOOLS_CLI_CORE_PATHS_H

#define HOST_CA_DIR   "/etc/holdfast/ca"  /* The CA, on the inviting host; root only. */
#define HOST_NODE_TLS "/etc/holdfast/tls" /* Node certificate; group "holdfast". */
/* Certificate of the mount, which runs as root. */
#define HOST_MOUNT_TLS  "/etc/holdfast/tls-mount"
#define HOST_ROOT_TLS   "/etc/holdfast/tls-root" /* Certificate that root uses for the CLI. */
#define HOST_NODE_CONF  "/etc/holdfast/node.conf"
#define HOST_MOUNT_CONF "/etc/holdfast/mounts/locks.conf"
#define HOST_NODE_DATA  "/var/lib/holdfast/node"
#define HOST_NODE_OPTIONS                                                                          \
    "/etc/default/holdfastd" /* Must match packaging/systemd/holdfastd.service.in. */
#define HOST_POLICY      "/etc/holdfast/policy.json" /* Received when a node joins. */
#define HOST_MOUNT_POINT "/locks"

#endif
