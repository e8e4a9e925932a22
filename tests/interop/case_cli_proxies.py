#!/usr/bin/python3
"""ls, show, history and break work through nginx and HAProxy, with the configurations of packaging/proxy."""
# seconds: 35
# newest: haproxy nginx
import balancers
from cluster import equal, run_case
from gateway_cli import Site, add_locks, hostile_names_work, listed, mentions


def main(t):
    s = Site(t, n_gateways=2)
    ca_file, urls = balancers.start_with_tls(t, s.ca, s.gateways)
    # Each byte of these names takes five in a cursor, which makes the longest URLs.
    directory = "/".join(["é" * 120] * 4)
    names = [f"{directory}/{i:04}" for i in range(1200)]
    add_locks(s, names)
    for proxy, url in urls.items():
        s.env.update(HOLDFAST_URL=url, HOLDFAST_CA_FILE=ca_file)
        hostile_names_work(s, f"{proxy}/")
        equal(listed(s, directory), names, f"the listing through {proxy}")
        mentions(s.remote("ls", status=77, HOLDFAST_BASIC_AUTH="pay:wrong"), "HOLDFAST_BASIC_AUTH")
    s.gateways[0].process.shut_down()
    for url in urls.values():
        s.remote("show", "--timeout", "60s", names[0], HOLDFAST_URL=url)


if __name__ == "__main__":
    run_case(main)
