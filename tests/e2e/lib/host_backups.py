"""The paths and commands with which a simulated host restores a backup."""


CA = "/etc/holdfast/ca"
DATA = "/var/lib/holdfast/node"
COPY = "/etc/holdfast/tls/revoked.json"
RESTORE = "holdfast backup restore --yes --wait 0 "
STOP = "systemctl stop holdfast-renew holdfast-invitations holdfastd"
REINSTALL = f"systemctl stop holdfast-mount@locks; {STOP}; rm -rf /etc/holdfast /var/lib/holdfast"


def use(directory):
    return f"holdfast --cluster a:7100 --tls {directory} member list"
