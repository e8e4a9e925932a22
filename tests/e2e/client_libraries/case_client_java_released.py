#!/usr/bin/python3
"""The JUnit tests of release 0.9.0 pass with the current Java client."""
# seconds: 30
# released: yes
# sanitized: no
import shutil
from pathlib import Path

import released
from client_scenarios import start_gateway
from cluster import Test, equal, run_case
from java_checks import run_junit

# The release's fixture sends raw requests with private classes of the client.  No test or assertion is changed.
PRIVATE_POST = """\
        try (var connections = new Connections(URL, new Trust(null).forHost("localhost"))) {
            var request = connections.request(path, null, new Fields(Fields.parse(body))).build();
            return connections.http.send(request, HttpResponse.BodyHandlers.ofByteArray());
        }
"""
PUBLIC_POST = """\
        var request = java.net.http.HttpRequest.newBuilder(java.net.URI.create(URL + path))
            .header("Content-Type", "application/json").POST(java.net.http.HttpRequest.BodyPublishers.ofString(body));
        return java.net.http.HttpClient.newBuilder().version(java.net.http.HttpClient.Version.HTTP_1_1).build()
            .send(request.build(), HttpResponse.BodyHandlers.ofByteArray());
"""


def main(t: Test) -> None:
    source = Path(released.programs(released.RELEASES["0.9.0"])).parent / "source"
    tests = shutil.copytree(source / "tools/clients/java/src/test", Path(t.directory, "released-tests"))
    fixture = tests / "java/holdfast/GatewayFixture.java"
    equal(fixture.read_text().count(PRIVATE_POST), 1, "the raw requests in the release's fixture")
    fixture.write_text(fixture.read_text().replace(PRIVATE_POST, PUBLIC_POST))
    # ThreadsTest would count the threads of the fixture's HttpClient, so each class gets a JVM.
    run_junit(t, start_gateway(t.cluster(1).start(), "plain"), "-DreuseForks=false", tests=tests)


if __name__ == "__main__":
    run_case(main)
