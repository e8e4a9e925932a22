#!/usr/bin/python3
"""Maven builds the Java client offline, its JUnit tests pass, and the guide's example runs with the jar."""
# seconds: 30
# sanitized: no
import re
from pathlib import Path

import java_client
from case_http_tls import make_certificate
from client_drivers import GUIDE, VERSION, Driver
from client_scenarios import start_gateway, url_of
from cluster import Test, check, run_case
from gateway import Gateway
from java_checks import run_junit
from keep_alive_proxy import KeepAliveProxy


def check_host_name_is_verified_at_every_address(t: Test, gateway: Gateway) -> None:
    """The certificate covers localhost and 127.0.0.1.  The proxy does not listen at 127.0.0.9."""
    certificate, hosts = make_certificate(t.directory, "proxy"), Path(t.directory, "hosts")
    port = KeepAliveProxy(gateway, certificate=certificate).server_port
    hosts.write_text("127.0.0.9 localhost second.test\n127.0.0.1 localhost first.test second.test\n")
    *java, main_class = java_client.driver(t.build)
    for host in "localhost", "first.test", "second.test":
        with Driver([*java, f"-Djdk.net.hosts.file={hosts}", main_class], f"https://{host}:{port}", host,
                    caFile=certificate[0]) as driver:
            if host == "localhost":
                driver.held().release()
            else:
                check("not trusted" in driver.expect("error 0"), "the error does not mention the certificate")


def main(t: Test) -> None:
    gateway = start_gateway(t.cluster(1).start(), "plain")
    check_host_name_is_verified_at_every_address(t, gateway)
    target, url = run_junit(t, gateway), url_of(gateway)
    (target / "Job.java").write_text(re.search(r"```java\n(.*?)```", GUIDE, re.S)[1])
    libraries = f"holdfast-client-{VERSION}.jar:{java_client.GSON}"
    output = java_client.run([*java_client.JAVA, "-cp", libraries, "Job.java"], target, HOLDFAST_URL=url)
    check(output.strip().isdigit(), f"the example printed {output!r} instead of a token")


if __name__ == "__main__":
    run_case(main)
