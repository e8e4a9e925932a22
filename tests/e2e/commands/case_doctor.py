#!/usr/bin/python3
"""`holdfast doctor` promptly reports each problem with its remedy, and changes nothing."""
# seconds: 35
import errno
import os
import re
import shutil
import subprocess

from cluster import check, equal, expect_errno, run_case, wait_for
from doctor import Host
from leader import STABLE_LEADER, wait_leader_known
from rig import Clock, join_env


def options_of(node):
    """Return the options with which the process was started."""
    with open(f"/proc/{node.process.pid}/cmdline") as f:
        return f.read().split("\0")[1:-1]


def expect(found, **wanted):
    """Check for exactly these findings, each containing the given words."""
    equal(sorted(found), sorted(word.replace("_", "-") for word in wanted), f"findings ({found})")
    for word, texts in wanted.items():
        finding = found[word.replace("_", "-")]
        for text in [texts] if isinstance(texts, str) else texts:
            check(text in finding, f"{word}: {finding!r} has no {text!r}")
    return found


def start_remedies(found):
    """Return the host that each remedy for a stopped node names, sorted.  The remedy for this host names none."""
    remedies = [line for line in found["away"].splitlines() if "systemctl start holdfastd" in line]
    return sorted("127.0.0.1" if "127.0.0.1" in line else "" for line in remedies)


def files_below(directory):
    return {os.path.join(where, name): os.stat(os.path.join(where, name)).st_mtime_ns
            for where, _, names in os.walk(directory) for name in names}


def service_problems_are_reported(host, c, options):
    """Doctor checks the node that /etc/default/holdfastd configures, which runs as an unprivileged user."""
    service = {"SERVICE": host.t.directory + "/service"}  # Its folders are in /mnt on that host.
    tls = service["SERVICE"] + "/tls"
    shutil.copytree(c.tls("node/1"), tls)
    os.mkdir(service["SERVICE"] + "/data")
    options = [*options[:options.index("--data")], *options[options.index("--data") + 2:]]
    options[options.index("--tls") + 1] = "/mnt/tls"
    options += ["--data", "/mnt/data"]
    host.write("default/holdfastd", "# Of node 1\nHOLDFASTD_OPTIONS=\"%s \\\n    %s\"\n" %
               (" ".join(options[:4]), " ".join(options[4:])))
    expect(host.doctor(env=service), certificate_closed="chown -R holdfastd /mnt/tls",
           data_owner="chown -R holdfastd /mnt/data")
    for path in (tls, *(os.path.join(tls, name) for name in os.listdir(tls))):
        os.chown(path, 54321, 54321)
    os.chown(service["SERVICE"] + "/data", 54321, 54321)
    expect(host.doctor(env=service))
    # The same options in a file.  The variable has another id and takes precedence.
    lines = " ".join(options).replace("--", "\n")
    host.write("holdfast/node.conf", lines.replace("id 1", "id 7"))
    host.write("default/holdfastd", "HOLDFASTD_OPTIONS='--id 1'\n")
    expect(host.doctor(env=service))
    os.unlink(host.etc + "/default/holdfastd")
    host.write("holdfast/node.conf", lines)
    expect(host.doctor(env=service))
    policy = os.path.join(tls, "policy.json")
    with open(policy, "w") as f:
        f.write('{"version": 1, "roles": {}, "bindings": []')
    host.write("holdfast/node.conf", lines + "\npolicy /mnt/tls/policy.json")
    expect(host.doctor(env=service), policy=("/mnt/tls/policy.json", "line 1: column 42", "'}' expected"))
    os.chmod(policy, 0o600)
    expect(host.doctor(env=service), policy_closed="chmod a+r /mnt/tls/policy.json")
    os.unlink(policy)
    host.write("holdfast/node.conf", lines + "\nmemebr x")
    check(re.search(r"memebr.*holdfastd --help", host.doctor(env=service)["options"]), "a misspelt line")
    os.unlink(host.etc + "/holdfast/node.conf")
    host.write("default/holdfastd", "HOLDFASTD_OPTIONS='--id 1 --memebr x'\n")
    check("--memebr" in host.doctor()["options"], "a misspelt option")
    host.write("default/holdfastd", "\ufeffHOLDFASTD_OPTIONS='--id 1 --memebr x'\n")
    check("dos2unix" in host.doctor()["options-file"], "saved by Notepad")
    os.unlink(host.etc + "/default/holdfastd")


def certificate_problems_are_reported(host, c, options):
    def with_tls(directory):
        return ["--", *[directory if word == c.tls("node/1") else word for word in options]]
    expect(host.doctor(*with_tls(c.tls("node/2"))), certificate_identity=("node/2", "node/1"))
    mixed = host.t.directory + "/mixed"
    shutil.copytree(c.tls("node/1"), mixed)
    shutil.copy(c.tls("node/2") + "/tls.key", mixed)
    check("tls.key" in host.doctor(*with_tls(mixed))["certificate"], "a key that does not fit")
    other = host.t.directory + "/other"
    subprocess.run([host.t.program("holdfast"), "cert", other, "node/1", "--days", "3"], check=True, timeout=60,
                   stdout=subprocess.DEVNULL)
    check("holdfast cert CA_DIR node/1" in
          host.doctor("--timeout", "3s", *with_tls(other + "/node-1"))["certificate-ends"],
          "3 days")
    shutil.copy(c.certificates + "/ca.crt", other + "/node-1/ca.crt")
    check("trusted" in host.doctor(*with_tls(other + "/node-1"))["certificate-refused"], "diagnosis of another CA")


def crash(c, m):
    """Kill a mount, and keep it from appearing as a silent host in later checks."""
    m.kill()
    c.cli("hosts", "forget", f"host-{m.name}", ok=False)


def mount_problems_are_reported(host, c):
    m = c.mount("a")
    tls = ["--tls", c.tls("client/test")]
    expect(host.doctor(*tls, mount=m.dir))
    m.process.stop()
    expect(host.doctor(*tls, "--cluster", c.addresses(), mount=m.dir), mount_hangs="umount -l " + m.dir)
    m.process.cont()
    crash(c, m)
    expect(host.doctor(*tls, "--cluster", c.addresses(), mount=m.dir), mount_dead="mount " + m.dir)
    away = host.t.directory + "/not-there"
    os.mkdir(away)
    host.write("fstab", f"{c.addresses()} {away} holdfast tls={c.tls('mount/host-a')},_netdev,nofail 0 0\n"
                        f"{c.addresses()} /elsewhere holdfast noauto 0 0\n")
    expect(host.doctor(), not_mounted=f"mount {away}")  # Doctor finds the cluster through the fstab line.
    with open(away + "/job", "w"):
        pass
    expect(host.doctor(), not_mounted="1 file")
    host.write("fstab", "")


def mount_service_problems_are_reported(host, c, node_options):
    m = c.mount("b")
    unit = m.dir[1:].replace("-", r"\x2d").replace("/", "-")  # Same encoding as systemd-escape.
    file = f"holdfast/mounts/{unit}.conf"
    service = f"'holdfast-mount@{unit}'"

    def options(source, name="source"):
        host.write(file, f"# Locks\n{name} {source}\ntls = {c.tls('mount/host-b')}\n")

    options(c.addresses())
    expect(host.doctor(mount=m.dir))
    # Doctor finds the cluster through that file.
    expect(host.doctor(), not_mounted=f"systemctl enable --now {service}")
    options(c.addresses() + "\nttl 1minute")
    expect(host.doctor(mount=m.dir), mount_options=[f"/etc/{file}:3: ", "1minute", f"systemctl restart {service}"])
    expect(host.doctor(), mount_options=f"/etc/{file}:3: ", not_mounted=f"correct /etc/{file}, then")
    one, gone = c.nodes[1].client_address, f"127.0.0.1:{host.t.free_port('127.0.0.1')}"
    options(one, "cluster")
    expect(host.doctor(mount=m.dir), mount_nodes=[node.client_address for node in c.nodes.values()])
    descriptions = set()
    for source in (f"{one},{gone}", gone):
        options(source)
        found = expect(host.doctor(mount=m.dir), mount_nodes=source)
        descriptions.add(found["mount-nodes"].splitlines()[0].replace(source, ""))
    equal(len(descriptions), 2, "different descriptions for one reachable node and for none")
    options(c.addresses())
    # The first node lists only itself and is down, so doctor finds the other nodes through the mount.
    alone = [part for part in " ".join(node_options).split(" --") if not part.startswith(("member 2=", "member 3="))]
    c.nodes[1].kill()
    wait_leader_known(c)
    found = expect(host.doctor("--", *" --".join(alone).split(), mount=m.dir), away="node 1 ")
    equal(start_remedies(found), [""], f"hosts in the remedies of {found}")
    c.nodes[1].start()
    wait_for("the node to be back", 60, lambda: not host.doctor(mount=m.dir), 0.2)
    crash(c, m)
    expect(host.doctor(mount=m.dir), mount_dead=f"umount -l {m.dir}; systemctl restart {service}")
    os.unlink(os.path.join(host.etc, file))


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(3, tls=True, options=STABLE_LEADER).start()
    wait_leader_known(c)
    host = Host(t)
    options = options_of(c.nodes[1])
    expect(host.doctor(), nothing="--cluster")
    expect(host.doctor("--", *options))
    service_problems_are_reported(host, c, options)
    certificate_problems_are_reported(host, c, options)
    mount_problems_are_reported(host, c)
    mount_service_problems_are_reported(host, c, options)
    clock = Clock(t, "doctor")
    clock.set(-3600 * 10**9, 0)
    found = host.doctor("--", *options, env=join_env(clock.env))
    check("behind" in found["clock"], "a clock that is wrong")
    moved = [word.replace(c.nodes[1].raft_address, "127.0.0.1:9") for word in options]
    expect(host.doctor("--", *moved), member_address="holdfast member move 1=127.0.0.1:9,")

    c.nodes[3].kill()
    c.nodes[1].kill()
    before = files_below(t.directory + "/data1")
    found = host.doctor("--timeout", "3s", "--", *options)
    expect(found, majority="backup", away=("node 1 ", "node 3 "))
    equal(start_remedies(found), ["", "127.0.0.1"], f"hosts in the remedies of {found}")
    equal(files_below(t.directory + "/data1"), before, "the data that doctor looked at")
    expect_errno(errno.ECONNREFUSED, c.nodes[1].connect, "connect to node 1, which doctor must not start")
    found = host.doctor("--timeout", "3s", "--cluster", c.nodes[2].client_address, "--tls", c.tls("client/test"))
    check("node 1 " in found["away"] and "node 3 " in found["away"], f"of whom only node 2 knows: {found}")


if __name__ == "__main__":
    run_case(main)
