#!/usr/bin/python3
"""A node, a gateway and a mount run from configuration files alone, and --check works while they run."""
# seconds: 4
import json
import os
import re
import subprocess
import urllib.request

from cluster import Process, check, equal, is_mounted, run_case, unmount, wait_for


def save(t, name, text):
    path = os.path.join(t.directory, name)
    with open(path, "w", encoding="utf-8") as f:
        f.write(text)
    return path


def checked(t, name, config, *words):
    """Check that the program's --check reports no problem."""
    done = subprocess.run([t.program(name), "--config", config, "--check", *words], capture_output=True, text=True,
                          timeout=60, check=False)
    equal((done.returncode, done.stderr), (0, ""), f"{name} --check")


def start_node(t, c):
    node, port = c.nodes[1], t.free_port("127.0.0.1")
    config = save(t, "node.conf", f"""
        # A node with certificates.
        id = {node.id}
        data "{node.data}"
        member {node.member}
        tls {c.tls("node/1")}    # Of this test.
        http 127.0.0.1:{port}
        heartbeat-ms 20
        """)
    checked(t, "holdfastd", config)
    node.process = Process(t, "node1", [t.program("holdfastd"), "--config", config])
    node.wait_ready()
    checked(t, "holdfastd", config)  # While the node uses the ports and the data directory.
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/healthz", timeout=60) as answer:
        equal(answer.status, 200, "/healthz")


def use_gateway(t, c):
    port = t.free_port("127.0.0.1")
    config = save(t, "gateway.conf", f"listen 127.0.0.1:{port}\ncluster {c.addresses()}\ntls {c.tls('gateway/a')}\n"
                                     "no-auth\n")
    checked(t, "holdfast-gateway", config)
    process = Process(t, "gateway", [t.program("holdfast-gateway"), "--config", config])
    url = f"http://127.0.0.1:{port}"

    def is_ready():
        try:
            with urllib.request.urlopen(url + "/readyz", timeout=60) as answer:
                return answer.status == 200
        except OSError:
            return False
    wait_for("the gateway", 60, is_ready)
    body = json.dumps({"lock_id": "job", "owner_id": "me", "ttl": 600}).encode()
    request = urllib.request.Request(url + "/locks/acquire", body, {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=60) as answer:
        equal(answer.status, 200, "/locks/acquire")
    return process


def policy_names_mount_point(t, directory):
    """Every mount point of this host counts, not only /locks."""
    role = {"allow": [{"verbs": ["read"], "paths": ["/job", directory + "/other"]}]}
    policy = save(t, "policy.json", json.dumps({"version": 1, "roles": {"r": role}}))
    done = subprocess.run([t.program("holdfast"), "policy", "check", policy, "ci", "read", directory + "/job",
                           "--role", "r", "--json"], capture_output=True, text=True, timeout=60, check=False)
    result = json.loads(done.stdout)
    equal((result["allowed"], len(result["warnings"])), (True, 1), f"policy check: {result}")


def use_mount(t, c):
    directory = os.path.join(t.directory, "locks")
    os.mkdir(directory)
    config = save(t, "mount.conf", f"source = {c.addresses()}\ntls = {c.tls('mount/web1')},host=web1,ttl=1m\n"
                                   f"timeout 60s\nnoguard\nlog {t.directory}/mount.log\n")
    checked(t, "mount.holdfast", config, directory)
    mount = [t.program("mount.holdfast"), "--config", config, directory]
    subprocess.run([*mount, "-o", "ttl=5m"], check=True, timeout=60)  # The command line wins.
    check(is_mounted(directory), "nothing is mounted")
    with open(os.path.join(directory, "job"), encoding="utf-8") as f:
        text = f.read()
    check(re.search(r"^owner=(.*/)?me$", text, re.M) and "mode=exclusive" in text, text)
    os.close(os.open(os.path.join(directory, "mine"), os.O_CREAT | os.O_EXCL | os.O_WRONLY))
    with open(os.path.join(directory, "mine"), encoding="utf-8") as f:
        lines = f.read().splitlines()
    check("host=web1" in lines and "ttl_ms=300000" in lines, lines)
    policy_names_mount_point(t, directory)
    unmount(directory)


def mount_accepts_daemon_spellings(t):
    def result(text):
        done = subprocess.run([t.program("mount.holdfast"), "--config", save(t, "spelled.conf", text), "--check"],
                              capture_output=True, text=True, timeout=60, check=False)
        return done.returncode, done.stdout

    text = "source 127.0.0.1:1\nlog_level warn\nsession_ttl=7s\nhttp_insecure\nhost web-1\nx-systemd.automount\n"
    status, settings = result(text)
    check(status == 0 and "web-1" in settings, f"--check exited with {status}: {settings}")
    equal(result(text.replace("source", "cluster").replace("_", "-")), (0, settings), "the daemons' spellings")
    for repeated in ("cluster 127.0.0.1:2", "log-level info"):
        equal(result(text + repeated)[0], 1, f"exit status if '{repeated}' repeats an option")


def mount_accepts_commas(t):
    def result(text):
        config = save(t, "commas.conf", "source local\n" + text)
        return subprocess.run([t.program("mount.holdfast"), "--config", config, "--check"],
                              capture_output=True, text=True, timeout=60, check=False)

    text = "host=web1,files\nlost=TERM,grace=5s\n"
    done = result(text)
    equal((done.returncode, done.stdout), (0, result(text.replace(",", "\n")).stdout), "commas instead of lines")
    for text in ("host=web1,fiels", "host web1,rack7", "data /a,log", "data /a,", "data /a,x-b/c"):
        done = result(text)
        check(done.returncode == 1 and re.search("commas.conf:2: .*comma.*quote", done.stderr), done)
    done = result('host "web1,rack7"')
    check(done.returncode == 0 and "host web1,rack7" in done.stdout, done)


def unknown_option_is_named(t):
    done = subprocess.run([t.program("holdfastd"), "--data-dir", "x"], capture_output=True, text=True, timeout=60,
                          check=False)
    equal(done.returncode, 2, "exit status for an unknown option")
    check(re.search("'--data-dir'.*--help", done.stderr, re.S), f"the error for an unknown option: {done.stderr}")


def main(t):
    t.need_fuse()
    unknown_option_is_named(t)
    mount_accepts_daemon_spellings(t)
    mount_accepts_commas(t)
    c = t.cluster(1, tls=True)
    start_node(t, c)
    use_gateway(t, c)
    use_mount(t, c)


run_case(main)
