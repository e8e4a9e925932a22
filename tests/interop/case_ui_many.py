#!/usr/bin/python3
"""/ui with 100 000 locks uses one listing and one stream, renders only visible rows, and scrolls smoothly.  For a
truncated queue it shows the number of remaining waiters."""
# seconds: 45
# sanitized: no
import json
import re
import resource
import subprocess
import time

from cluster import check, equal, run_case, wait_for
from gateway import Gateway
from page import open_page, visit

N = 100000  # Locks.


def only_visible_rows_are_rendered(c, g, b):
    """With 100 000 locks, the UI uses one listing and one stream and renders only the visible rows."""
    argv = [c.test.program("holdfast-bench"), "--cluster", c.addresses(), "--locks", str(N), "--directories", "64",
            "--ttl", "3600", "--json", "--no-baseline", "fill"]
    done = subprocess.run(argv, capture_output=True, text=True, check=False, timeout=300)
    equal(done.returncode, 0, f"fill: {done.stdout[-500:]}{done.stderr[-500:]}")
    b.open("about:blank")
    wait_for("its end", 60, lambda: g.metric("holdfast_gateway_event_streams") == 0)
    before = requests(g, "list"), requests(g, "show")
    b.spent()
    began = time.monotonic()
    visit(b, g, seconds=300)
    b.wait_numbers("#count", N)
    print(f"{N} locks were read in {time.monotonic() - began:.1f} s")
    n_pages = requests(g, "list") - before[0]
    check(N / 1000 <= n_pages <= N / 1000 + 1, f"one list has {n_pages} pages")  # The last one may be empty.
    equal(g.metric("holdfast_gateway_event_streams"), 1, "streams")
    n_rows = b.run("return document.querySelectorAll('.row').length")
    check(n_rows < 60, f"{n_rows} rows exist")
    read_s, n_bytes = b.spent()
    b.run(SCROLL)
    print(f"the browser took {read_s:.1f} s of CPU and {n_bytes / 1e6:.0f} MB for them, and "
          f"{10 * (b.spent()[0] - read_s):.1f} ms of CPU for a jump through the list")
    b.run("document.querySelector('.row a[tabindex=\"0\"]').focus()")
    b.press("End")
    equal(b.run("return document.activeElement.closest('.row').ariaRowIndex"), str(N + 1), "the last one")
    b.press("Home", "Down", "PageDown")
    check(b.run("return document.activeElement.matches('.row a')"), "the keyboard is on a row")
    b.picture("many")
    n_asked = requests(g, "show") - before[1]
    check(n_asked <= n_rows, f"{n_asked} locks were requested individually")  # Late events may cause some.


def truncated_queue_shows_the_remainder(c, g, b):
    """A lock has 1030 waiters, of which the cluster lists 1024."""
    equal(g.acquire("hot", "holder", ttl=600).status, 200, "acquire")
    sockets = []
    for i in range(1030):
        body = json.dumps({"lock_id": "hot", "owner_id": f"w{i}", "ttl": 5, "wait": 600})
        sockets.append(g.socket())
        sockets[-1].sendall(f"POST /locks/acquire HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n"
                            f"{body}".encode())
    wait_for("the queue", 60, lambda: g.get("/locks/hot").json["waiters"] == len(sockets))
    b.run("location.hash = '#/hot'")
    b.wait_numbers("#lock-queue-more", 6)
    last_line = c.cli("show", "hot").stdout.splitlines()[-1]
    equal(re.findall(r"\d+", last_line), ["6"], "the number of waiters that `holdfast show` omits")
    for s in sockets:
        s.close()


def requests(g, call):
    """Count the completed requests of one kind."""
    return sum(float(line.rsplit(" ", 1)[1]) for line in g.get("/metrics").body.decode().splitlines()
               if line.startswith(f'holdfast_gateway_requests_total{{call="{call}"'))


SCROLL = """
const scroller = document.getElementById('scroller');
for (let i = 0; i < 100; i++) {
  scroller.scrollTop = (i * 7919 % 100) * scroller.scrollHeight / 100;
  scroller.dispatchEvent(new Event('scroll'));
  scroller.offsetHeight;
}
"""


def main(t):
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))  # For us and the gateway.
    # After an election the page would read the list again, and the test counts its requests.
    c = t.cluster(3, options=("--election-timeout-ms", "5000")).start()
    g = Gateway(c, options=("--no-auth", "--timeout", "60s")).wait_ready()
    b = open_page(t, g)
    only_visible_rows_are_rendered(c, g, b)
    truncated_queue_shows_the_remainder(c, g, b)
    equal(b.complaints(), [], "the browser's console")
    b.close()
    equal(g.process.end(), 0, "exit status")


if __name__ == "__main__":
    run_case(main)
