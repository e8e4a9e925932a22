#!/usr/bin/python3
"""The web UI draws the history as a timeline and names what blocks a waiter, at both widths and with hostile names."""
# seconds: 20
# sanitized: no
from cluster import equal, run_case
from gateway import Gateway
from page import open_page, shows
from page_checks import check_layout, wait_count

MARKUP = '<img src=x onerror="document.title=1">'
NAMES = [MARKUP, "a?history=week#%41&b", "deep/" + "w" * 250, "evil\u202etxt", "__proto__"]


def main(t):
    c = t.cluster(1).start()
    c.wait_files()
    g = Gateway(c).wait_ready()
    for name in NAMES:
        equal(g.acquire(name, MARKUP, note=MARKUP, job="on_demand").status, 200, "acquire")
        equal(g.release(name, MARKUP, outcome="failed" if name == MARKUP else "succeeded").status, 200, "release")
    equal(g.acquire("deploy/web", "worker").status, 200, "acquire")
    with g.send_acquire("deploy/.holdfast", "release", wait=600):
        b = open_page(t, g)
        b.wait("the blocked lock", shows("deploy/.holdfast"))
        check_layout(b, "blocked")
        b.run("location.hash = '#/deploy/.holdfast'")
        b.wait_text("#lock-queue .blocker", "deploy/web")
        check_layout(b, "blocker")
    b.run("location.hash = '#/'")
    b.click("#history-toggle")
    for period in ("week", "day", "hour"):
        b.click(f"#periods [data-period={period}]")
        b.wait_visible(f"#periods [data-period={period}][aria-current=true]")
        for selector, n in (".lane", len(NAMES) + 1), (".span.failed", 1), (".span.held", 1):
            wait_count(b, selector, n)
    b.click(".span.failed")
    b.wait_text("#timeline-detail", "note: " + MARKUP)
    wait_count(b, "#timeline img", 0)
    check_layout(b, "timeline")
    b.click(".lane a[title^='a?']")
    b.wait_text("#timeline-path", NAMES[1])
    wait_count(b, ".lane", 1)
    equal(b.complaints(), [], "the browser's console")
    b.close()


if __name__ == "__main__":
    run_case(main)
