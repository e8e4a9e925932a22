"""nginx and HAProxy in front of gateways.  They come from this host, or from the system in $HOLDFAST_TEST_ROOTFS."""
import http.client
import os
import shutil
import ssl
import tempfile
from pathlib import Path

from case_http_tls import make_certificate
from cluster import Missing, Process, check, wait_for
from frameworks import in_system

NGINX = """daemon off;
user root;
worker_processes 1;
pid {d}/pid;
error_log {d}/error.log;
events {{}}
http {{
    access_log off;
    client_body_temp_path {d};
    proxy_temp_path {d};
    fastcgi_temp_path {d};
    uwsgi_temp_path {d};
    scgi_temp_path {d};
{sites}
}}
"""
# The section of Debian's haproxy.cfg, without its logs.
HAPROXY = """defaults
    mode http
    timeout connect 5000
    timeout client 50000
    timeout server 50000
{sites}
"""


def documented(certificate, gateways, ports):
    """Return the nginx and HAProxy configurations of packaging/proxy, with the test's CA file and ports filled in."""
    directory = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..", "packaging", "proxy")
    names = {"a:8443": f"127.0.0.1:{gateways[0]}", "b:8443": f"127.0.0.1:{gateways[1]}",
             "/etc/holdfast/gateway-ca.crt": certificate,
             "listen 8000": f"listen 127.0.0.1:{ports[0]}", "bind :8001": f"bind 127.0.0.1:{ports[1]}"}
    texts = []
    for file in ("nginx.conf", "haproxy.cfg"):
        with open(os.path.join(directory, file)) as f:
            text = f.read()
        for name, here in names.items():
            text = text.replace(name, here)
        texts.append(text)
    return texts


def serves(port):
    wanted = f":{port:04X} "
    with open("/proc/net/tcp") as f:
        return any(wanted in line and line.split()[3] == "0A" for line in f)


class Balancer:
    def __init__(self, test, name, argv, ports):
        self.process = Process(test, name, argv)
        for port in ports:
            def ready(port=port):
                check(self.process.alive(), f"{name} ended: {self.process.last_text()}")
                return serves(port)
            wait_for(f"{name} to serve", 60, ready)


def need(program):
    path = shutil.which(program, path=os.environ["PATH"] + ":/usr/sbin")
    if path is None:
        raise Missing(program, "interop")
    return path


def command(test, program, *arguments):
    if os.environ.get("HOLDFAST_TEST_ROOTFS"):
        return in_system(test, [program, *arguments])
    return [need(program), *arguments]


def nginx(test, sites, ports):
    directory = tempfile.mkdtemp(prefix="nginx-", dir=test.directory)
    config = os.path.join(directory, "nginx.conf")
    with open(config, "w") as f:
        f.write(NGINX.format(d=directory, sites=sites))
    argv = command(test, "nginx", "-p", directory, "-e", f"{directory}/error.log", "-c", config)
    return Balancer(test, "nginx", argv, ports)


def haproxy(test, sites, ports):
    config = os.path.join(test.directory, "haproxy.cfg")
    with open(config, "w") as f:
        f.write(HAPROXY.format(sites=sites))
    return Balancer(test, "haproxy", command(test, "haproxy", "-f", config), ports)


def start_with_tls(t, ca_file, gateways):
    """Add TLS to the listeners, as packaging/proxy/README.md instructs.  Return the CA file and each proxy's URL."""
    certificate, key = make_certificate(t.directory, "proxy")
    pem = Path(t.directory, "proxy.pem")
    pem.write_text(Path(certificate).read_text() + Path(key).read_text())
    ports = [t.free_port("127.0.0.1") for _ in range(2)]
    configurations = documented(ca_file, [gateway.port for gateway in gateways], ports)
    tls = {nginx: f"ssl; ssl_certificate {pem}; ssl_certificate_key {pem}", haproxy: f"ssl crt {pem}"}
    for start, text, port in zip(tls, configurations, ports):
        start(t, text.replace(f":{port}", f":{port} {tls[start]}"), [port])
    return certificate, {start.__name__: f"https://localhost:{port}" for start, port in zip(tls, ports)}


def tls_ready(gateway, certificate):
    context = ssl.create_default_context(cafile=certificate)
    context.check_hostname = False  # The certificate names locks.example.
    connection = http.client.HTTPSConnection(gateway.host, gateway.port, timeout=60, context=context)
    try:
        return gateway.get("/readyz", connection=connection).status == 200
    except ConnectionRefusedError:
        return False
    finally:
        connection.close()
