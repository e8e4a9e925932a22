#!/usr/bin/python3
"""Check the threat model in docs/operations/security.md.  Each entry of its column "Cannot" has a test:

ordinary user
    read or lock a file against its mode       user_is_confined; case_command_line.file_permissions_apply
    renew or release another user's lock       user_is_confined; fs/fs_authority.test_other_uid
    have another user's process signaled       case_lost_signal_users
    exceed the quotas                          case_quotas.quota_is_per_mount_user; case_session_quota
root on a mount host
    use, move or block a denied path           root_is_confined; case_node_policy.mounts; case_deny_above
    act as another host                        case_tls.rights; case_node_policy.bare
    administer the cluster                     root_is_confined; case_tls.rights
container with the mount's socket
    exceed the rights of its user on the host  user_is_confined and root_is_confined, with a bind mount
cluster login
    use another path, or a denied one          case_http_login_rights; case_teams
    break or release another user's lock       case_http_login_rights; case_teams
    change users                               a gateway has no such route; case_user
    keep access after its removal              case_http_login_rights; case_teams
local gateway user or token
    exceed either policy                       case_oauth.what_they_may; case_node_policy.http; case_deny_above
    release another subject's lock             case_oauth.what_they_may
    keep a stream with invalid credentials     case_stream_credentials; case_oauth.time_passes
gateway user without authentication
    read private contents or notes             case_http_private
root on a gateway's host
    change users                               case_user
root on a node
    connect after the host is excluded         case_compromised_node
"""
# seconds: 3
import os
import shutil
import subprocess
from pathlib import Path

from cluster import check, equal, run_case
from signer import Signer

USER = 60001
DENIED = 77
POLICY = {"version": 1,
          "roles": {"admin": {"allow": [{"verbs": ["read", "acquire", "break", "admin"], "paths": ["/"]}]},
                    "host": {"allow": [{"verbs": ["read", "acquire"], "paths": ["/"]}],
                             "deny": [{"verbs": ["read", "acquire"], "paths": ["/team/pay"]}]}},
          "bindings": [{"certificate": "mount/host-a", "roles": ["host"]},
                       *({"certificate": name, "roles": ["admin"]} for name in ("client/*", "mount/host-admin"))]}


def shell(t, m, uid, in_container):
    """Return a function that runs a command in the directory "team", and checks its exit status."""
    def run(command, status):
        setup = f"cd {m.path('team')}"
        if in_container:
            setup = f"cd {t.directory} && mount --bind {m.path('team')} volume && umount -l {m.dir} && cd volume"
        done = subprocess.run(["unshare", "--mount", "--uts", "sh", "-c", f'{setup} || exit 99; exec "$@"', "sh",
                               "setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups", "sh", "-c", command],
                              env={**os.environ, "PATH": f"{t.directory}:{os.environ['PATH']}"},
                              capture_output=True, text=True, timeout=90, check=False)
        equal(done.returncode, status, f"{command} as {uid}, in_container={in_container}: {done.stderr}")
    return run


def user_is_confined(run, token):
    run("holdfast run ./own --timeout 60s -- true", 0)
    run("cat private", 1)
    run("flock -n private true", 66)
    run("rm -f held", 1)
    for words in ("show ./private", "acquire ./private", f"renew ./held --token {token}",
                  f"release ./held --token {token}"):
        run(f"holdfast {words} --timeout 60s", DENIED)


def root_is_confined(run, c, token):
    run("holdfast run ./private --timeout 60s -- true", 0)
    run("cat pay", 1)
    for words in "show ./pay", "acquire ./pay", f"release ./pay --token {token}":
        run(f"holdfast {words} --timeout 60s", DENIED)
    for words in f"break team/pay --token {token}", f"snapshot save {c.test.directory}/backup", "member demote 1":
        run(f"hostname host-a && cd / && holdfast {words} --timeout 60s --cluster {c.addresses()} "
            f"--tls {c.tls('mount/host-a')}", DENIED)


def main(t):
    t.need_root()
    t.need_fuse()
    os.chmod(t.directory, 0o755)
    os.mkdir(os.path.join(t.directory, "volume"))
    shutil.copy(t.program("holdfast"), t.directory)  # Other users may be unable to reach the build.
    c = t.cluster(1, tls=True, options=("--policy", Signer.write(t, "policy.json", POLICY))).start()
    c.wait_files()
    admin = c.mount("admin")
    os.mkdir(admin.path("team"))
    os.chmod(admin.path("team"), 0o1777)
    Path(admin.path("team/private")).write_bytes(b"secret")
    os.chmod(admin.path("team/private"), 0o600)
    tokens = {}
    for name in "team/held", "team/pay":
        os.close(admin.acquire(name))
        tokens[name] = admin.token(name)
    admin.unmount()
    m = c.mount("a", options="allow_other,ttl=10m,timeout=60s")
    for in_container in False, True:
        root_is_confined(shell(t, m, 0, in_container), c, tokens["team/pay"])
        user_is_confined(shell(t, m, USER, in_container), tokens["team/held"])
    for name, token in tokens.items():
        check(c.cli_json("show", name)["holds"][0]["token"] == token, f"{name} has lost its holder")


if __name__ == "__main__":
    run_case(main)
