#!/usr/bin/python3
"""In a real browser, the site's links and search work under a sub-path, and no request goes to another server."""
# seconds: 40
# sanitized: no
import functools
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from browser import Browser
from cluster import check, equal, run_case
from manual_site import build_site

RESULTS = "return [...document.querySelectorAll('#search-results a')].map((a) => a.getAttribute('href'))"
IN_VIEW = """const box = document.querySelector(arguments[0])?.getBoundingClientRect();
             return box && box.bottom > document.querySelector('header').offsetHeight && box.top < innerHeight"""


class Handler(SimpleHTTPRequestHandler):
    def log_request(self, code="-", size="-"):
        if code >= 400:
            self.server.failures.append(self.path)

    def log_message(self, *_):
        pass


def serve(directory):
    server = ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Handler, directory=directory))
    server.failures = []
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


class Reader:
    """A browser on the site.  It records the requests of each page, including those that fail."""

    def __init__(self, t, base):
        self.browser, self.base, self.requests = Browser(t, (1280, 900)), base, set()

    def record(self):
        self.requests.update(self.browser.run("return performance.getEntriesByType('resource').map((e) => e.name)"))

    def foreign_requests(self):
        self.record()
        return sorted(url for url in self.requests if not url.startswith(self.base))

    def wait_page(self, path):
        self.browser.wait(path, "return location.href.startsWith(arguments[0]) && document.readyState === 'complete'",
                          self.base + path)
        self.record()

    def open(self, path):
        self.browser.open(self.base + path)
        self.wait_page(path)

    def follow(self, selector, path):
        self.record()
        self.browser.click(selector)
        self.wait_page(path)

    def search(self, query):
        """Search from the home page, and return the links of the results."""
        self.open("index.html")
        self.browser.click("input[name=q]")
        self.browser.press(query, "Enter")
        self.wait_page("search.html")
        self.browser.wait_text("#search-status", f"“{query}”")
        self.record()
        return self.browser.run(RESULTS)


def check_links_lead_to_pages_man_pages_and_examples(reader):
    b = reader.browser
    reader.open("")
    equal(b.text("h1"), "Holdfast", "the title of the home page")
    reader.follow('main a[href="man/holdfast.1.html"]', "man/holdfast.1.html")
    reader.follow('main a[href="holdfast-run.1.html"]', "man/holdfast-run.1.html")
    equal(b.text("h1"), "holdfast-run(1)", "the title of the man page")
    reader.follow('#page-menu a[href="#SEE_ALSO"]', "man/holdfast-run.1.html#SEE_ALSO")
    b.wait("the section to be in view", IN_VIEW, "#SEE_ALSO")
    reader.follow('#site-menu a[href$="locking-from-code.html"]', "docs/guides/locking-from-code.html")
    reader.follow('main a[href$="hold.go.html"]', "docs/examples/hold.go.html")
    check("package main" in b.text("pre"), "the page does not show the example")
    reader.follow("a.home", "index.html")


def check_search_finds_the_manual_and_the_man_pages(reader):
    b = reader.browser
    results = reader.search("Fencing TOKEN")
    check(any(link.startswith("docs/guides/fencing.html") for link in results[:10]), f"the results are {results}")
    reader.follow('#search-results a[href^="docs/guides/fencing.html"]', "docs/guides/fencing.html")

    # The definition of an option ranks above the many sections that mention it.
    equal(reader.search("--at-least")[0].partition("?")[0], "man/holdfast.1.html", "the first result for an option")
    reader.follow("#search-results a", "man/holdfast.1.html")
    b.wait("the option to be in view", IN_VIEW, "dt.match")
    check(b.text("dt.match").startswith("--at-least"), f"the marked text is {b.text('dt.match')!r}")

    # "encing" occurs only inside a word.
    for query in "fencing xyzzy", "encing", "<img src=x>", "(*[\\":
        equal(reader.search(query), [], f"the results for {query}")
    reader.open("search.html")
    b.wait_text("#search-status", "Type in the search field")
    b.press("holdfast-run(1)")
    b.wait_text("#search-status", "“holdfast-run(1)”")
    equal(b.run(RESULTS)[0], "man/holdfast-run.1.html#page-title", "the first result while the reader types")


def check_every_page_fits_a_phone(reader):
    b = reader.browser
    b.resize(390, 844)
    reader.open("index.html")
    check(not b.is_visible("#site-menu a"), "the menu covers the page")
    b.click("#site-menu summary")
    reader.follow('#site-menu a[href="docs/tutorial.html"]', "docs/tutorial.html")
    for url in b.run("return [...document.querySelectorAll('a.home, #site-menu a')].map((a) => a.href)"):
        reader.open(url.removeprefix(reader.base))
        equal(b.run("return document.documentElement.scrollWidth"), 390, f"the width of {url}")
        equal(b.run("return [...document.images].filter((i) => !i.naturalWidth).map((i) => i.src)"), [],
              f"the broken images of {url}")


def take_screenshots(reader):
    for width, height in (1280, 900), (390, 844):
        reader.browser.resize(width, height)
        for name, path in (("home", "index.html"), ("guide", "docs/guides/locking-from-code.html"),
                           ("tables", "docs/reference/file-operations.html"), ("man", "man/holdfast-run.1.html"),
                           ("options", "man/holdfast.1.html#OPTIONS"), ("search", "search.html?q=--at-least")):
            reader.open(path)
            if name == "search":
                reader.browser.wait_visible("#search-results a")
            reader.browser.picture(f"site-{name}-{width}")


def main(t):
    root = Path(t.directory, "www")
    build_site(t, root / "holdfast")
    server = serve(root)
    reader = Reader(t, f"http://127.0.0.1:{server.server_port}/holdfast/")
    take_screenshots(reader)
    reader.browser.resize(1280, 900)
    check_links_lead_to_pages_man_pages_and_examples(reader)
    check_search_finds_the_manual_and_the_man_pages(reader)
    check_every_page_fits_a_phone(reader)
    check(reader.base + "search/search_index.json" in reader.requests, f"the recorded requests are {reader.requests}")
    equal(reader.foreign_requests(), [], "the requests outside the site")
    equal(server.failures, [], "the requests that failed")
    equal(reader.browser.complaints(), [], "the browser's errors")

    # The record must show a request to another origin, even if it fails, as it would without a network.
    foreign = f"http://127.0.0.1:{t.free_port('127.0.0.1')}/font.css"
    (root / "holdfast/mutated.html").write_text(f"<link rel=icon href=icon.svg><link rel=stylesheet href={foreign}>")
    reader.open("mutated.html")
    equal(reader.foreign_requests(), [foreign], "the requests of a mutated page")


if __name__ == "__main__":
    run_case(main)
