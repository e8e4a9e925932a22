"""A cluster that is set up as the manual says, with a Prometheus and an Alertmanager on the host `monitor`."""
import http.server
import json
import re
import ssl
import threading
import urllib.request
from pathlib import Path

import yaml
from alert_replay import SHIPPED, Target
from cluster import wait_for
from typist import Typist

NODES, MOUNTS = ["a", "b", "c"], ["web1", "web2"]
HOSTS = [*NODES, *MOUNTS, "monitor"]
WEBHOOK_PORT = 9099


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.messages.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


class MonitoredCluster:
    def __init__(self, t, machines, node_options):
        self.t, self.machines = t, machines
        self.monitor = machines["monitor"].host
        self.type = Typist(t, machines).type
        self.type("a", "holdfast cluster create --protect")
        for host in NODES[1:] + MOUNTS:
            role = "node" if host in NODES else "mount"
            self.type("a", f"holdfast cluster invite {role} | ssh {host} holdfast cluster join -")
        for host in NODES:
            self.type(host, f"printf 'http {host}:7200\\nhttp-insecure\\n{node_options}' >>/etc/holdfast/node.conf && "
                            f"systemctl restart holdfastd && until curl -sf {host}:7200/readyz; do sleep 0.2; done")
        for host in MOUNTS:
            self.type(host, f"printf 'http {host}:7201\\nhttp_insecure\\n' >>/etc/holdfast/mounts/locks.conf && "
                            "systemctl restart holdfast-mount@locks")
        self.add_user("first")
        self.type("a", "holdfast cluster invite gateway --name web1 | ssh web1 holdfast cluster join -")
        ca = Path(machines["web1"].root + "/etc/holdfast/tls-gateway/ca.crt")
        for host in "monitor", "web2":
            machines[host].write("/etc/holdfast-ca.crt", ca.read_text("utf-8"))
        config = yaml.safe_load((SHIPPED / "prometheus.yml").read_text("utf-8"))
        # No client is scraped on a node's host, so that a test can fail a node and a client separately.
        jobs = {job["job_name"]: job["static_configs"][0] for job in config["scrape_configs"]}
        jobs["holdfast-mount"]["targets"] = [f"{host}:7201" for host in MOUNTS]
        jobs["holdfast-gateway"]["targets"] = ["web1:8443"]
        self.targets = [
            Target(job["job_name"], instance, machines[instance.split(":")[0]].host.address,
                   ssl.create_default_context(cafile=ca) if job.get("scheme") == "https" else None)
            for job in config["scrape_configs"]
            for instance in job["static_configs"][0]["targets"]]
        self.messages = self.start_alertmanager()
        self.type("monitor", "cp /usr/local/share/holdfast/holdfast.rules.yml /etc")
        machines["monitor"].write("/etc/prometheus.yml", json.dumps(config))
        self.start("monitor", "exec prometheus --config.file /etc/prometheus.yml --storage.tsdb.path /tmp/tsdb")

    def start_alertmanager(self):
        """Use the manual's route, with short periods.  Return the list that receives the notifications."""
        with self.monitor.inside():
            server = http.server.HTTPServer(("127.0.0.1", WEBHOOK_PORT), Webhook, bind_and_activate=False)
        server.socket.bind(server.server_address)
        server.server_activate()
        server.messages = []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        manual = (SHIPPED.parents[1] / "docs/operations/monitoring.md").read_text("utf-8")
        config = yaml.safe_load(re.search(r"```yaml\n(route:.*?)```", manual, re.S)[1])
        config["route"] |= {"group_wait": "1s", "group_interval": "1s"}
        webhook = {"url": f"http://127.0.0.1:{WEBHOOK_PORT}/", "send_resolved": False}
        config["receivers"] = [{"name": name, "webhook_configs": [webhook]} for name in ("pager", "tickets")]
        self.machines["monitor"].write("/etc/alertmanager.yml", json.dumps(config))
        self.start("monitor", "exec prometheus-alertmanager --config.file /etc/alertmanager.yml "
                              "--storage.path /tmp/alertmanager --cluster.listen-address=")
        wait_for("Alertmanager", 60, lambda: self.call(9093, "/api/v2/status"), 0.2)
        return server.messages

    def call(self, port, path, body=None):
        """Send a request to Prometheus or Alertmanager.  Return the response, or None if the request failed."""
        request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", body and json.dumps(body).encode(),
                                         {"Content-Type": "application/json"})
        try:
            with self.monitor.inside(), urllib.request.urlopen(request, timeout=30) as response:
                return json.loads(response.read() or "true")
        except OSError:
            return None

    def add_user(self, name):
        """Return the new user's login."""
        return re.search(rf"^{name}:\S+$", self.type("a", f"holdfast user add {name} --path {name}"), re.M)[0]

    def start(self, host, command):
        with open(Path(self.t.directory, f"{host}-background.log"), "ab") as log:
            return self.machines[host].run(command, log)

    def link(self, hosts, others, drop):
        """Drop or pass all packets between two groups of hosts."""
        for a in (self.machines[name].host for name in hosts):
            for b in (self.machines[name].host for name in others if name != a.name):
                a.network.link(a, b, drop=int(drop))
                a.network.link(b, a, drop=int(drop))
