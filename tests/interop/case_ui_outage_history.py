#!/usr/bin/python3
"""The timeline shows an outage of all nodes, and marks only the hold that spans it."""
# seconds: 15
# sanitized: no
import time

from cluster import Test, equal, run_case
from gateway import Gateway
from page import open_page
from page_checks import check_layout, wait_count


def main(t: Test) -> None:
    c = t.cluster(1).start()
    c.wait_files()
    g = Gateway(c).wait_ready()
    for name in ("spanning", "earlier"):
        equal(g.acquire(name, "worker").status, 200, "acquire")
    equal(g.release("earlier", "worker").status, 200, "release")
    c.nodes[1].kill()
    time.sleep(3)
    c.nodes[1].start()
    g.wait_ready()
    equal(g.release("spanning", "worker").status, 200, "release")
    b = open_page(t, g)
    b.click("#history-toggle")
    b.wait_text("#timeline-gaps", "no leader for")
    wait_count(b, ".track .outage", 2)
    wait_count(b, ".span.failed", 1)
    check_layout(b, "outage")
    b.close()


if __name__ == "__main__":
    run_case(main)
