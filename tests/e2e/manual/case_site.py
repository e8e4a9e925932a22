#!/usr/bin/python3
"""The site has every page, its links and anchors resolve, it links each man page mention, and it needs no other host.

The build also renders GitHub's Markdown, and refuses an unlisted page, a broken link and a remote image."""
# seconds: 10
# sanitized: no
import json
import os
import re
import shutil
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

from cluster import check, equal, run_case
from manual_site import ROOT, build_site, run_build

MENTION = re.compile(r"(?<![\w.-])((?:mount\.)?holdfast[\w.-]*)\((\d)\)")
NEW_PAGE = Path("docs", "new.md")
GITHUB_MARKDOWN = """
## The `--ttl` option & more

A list without a blank line:
- outer
  - inner

1. First:

   ```sh
   echo <one> # holdfast-run(1)
   ```
2. See `holdfastd`(8), [holdfast(1) first](concepts.md) and [the second](#the---ttl-option--more-1).

## The `--ttl` option & more

| a | b |
|---|--:|
| `x \\| y` | <!-- hidden --> 1 |
"""


class Page(HTMLParser):
    """The anchors, links, resources and text of an HTML file."""

    def __init__(self, path):
        super().__init__()
        self.path, self.anchors, self.links, self.resources, self.menu = path, [], [], [], []
        self.text, self.link_at = "", []  # The text of <main>, and the link around each of its characters.
        self.link = self.region = None
        self.feed(path.read_text("utf-8"))

    def handle_starttag(self, tag, attrs):
        attributes = dict(attrs)
        if "id" in attributes:
            self.anchors.append(attributes["id"])
        if tag in ("main", "details"):
            self.region = attributes["id"]
        if tag == "a":
            self.link = attributes["href"]
            self.links.append(self.link)
            if self.region == "site-menu":
                self.menu.append(self.link)
        else:
            self.resources += [value for name, value in attrs if name in ("action", "data", "href", "src", "srcset")]

    def handle_endtag(self, tag):
        if tag == "a":
            self.link = None

    def handle_data(self, data):
        if self.region == "page-content":
            self.text += data
            self.link_at += [self.link] * len(data)

    def target(self, url):
        path = urlsplit(url).path
        return Path(os.path.normpath(self.path.parent / unquote(path))) if path else self.path


def is_remote(url):
    return bool(urlsplit(url).scheme or urlsplit(url).netloc)


def faults(site):
    """Yield each broken link, unlinked mention of a man page, and resource on another host."""
    pages = {path: Page(path) for path in site.rglob("*.html")}
    for path, page in pages.items():
        yield from (f"{path.name} loads {url}" for url in page.resources if is_remote(url))
        yield from (f"{path.name} repeats #{name}" for name in set(page.anchors) if page.anchors.count(name) > 1)
        for url in {url for url in page.links + page.resources if not is_remote(url)}:
            target, anchor = page.target(url), unquote(urlsplit(url).fragment)
            # A link that leaves the site's directory fails when the site is served under another path.
            if not target.is_relative_to(site) or not target.is_file():
                yield f"{path.name} links to the missing file {url}"
            elif anchor and anchor not in pages[target].anchors:
                yield f"{path.name} links to the missing anchor {url}"
        # A source file is shown as it is, and has a copy for download next to its page.
        for mention in [] if path.with_suffix("").is_file() else MENTION.finditer(page.text):
            link = page.link_at[mention.start()]
            if not link or page.target(link) != site / f"man/{mention[1]}.{mention[2]}.html":
                yield f"{path.name} does not link {mention[0]}"
    for path in [*site.glob("*.css"), *site.glob("*.js"), *site.rglob("*.svg")]:
        text = re.sub(r'xmlns(:\w+)?="[^"]*"', "", path.read_text("utf-8"))
        yield from (f"{path.name} loads {url}" for url in re.findall(r"(?:https?:|(?<=[\"'(]))//[\w.-]+", text))
    yield from (f"{path.name} is a symbolic link" for path in site.rglob("*") if path.is_symlink())


def check_every_page_is_listed_and_indexed(site):
    documents = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")]
    wanted = {str(path.relative_to(ROOT).with_suffix(".html")) for path in documents if path.name != "README.md"}
    wanted |= {f"man/{path.name.removesuffix('.in')}.html" for path in ROOT.glob("packaging/man/*.[1-8]*")}
    wanted |= {"github/SECURITY.html", "packaging/index.html", "packaging/kubernetes/index.html"}
    equal(wanted - set(Page(site / "index.html").menu), set(), "the pages that the navigation lacks")
    index = json.loads((site / "search/search_index.json").read_text("utf-8"))["docs"]
    indexed = {entry["location"].partition("#")[0] for entry in index if "#" in entry["location"] and entry["text"]}
    equal(wanted - indexed, set(), "the pages that the search index lacks")


def check_man_pages_and_examples_are_complete(site):
    for path in site.glob("man/*.html"):
        equal(re.findall(r"@(?:commands?|exits|datadir)\b", Page(path).text), [], f"the placeholders in {path.name}")
        check(not re.search(r"<pre>(?:(?!</pre>).)*<br", path.read_text("utf-8"), re.S),
              f"an example in {path.name} has extra line breaks")
    check("--at-least" in Page(site / "man/holdfast.1.html").text, "holdfast(1) lacks the options of its commands")
    example = (ROOT / "docs/examples/hold.c").read_text("utf-8")
    check(example in Page(site / "docs/examples/hold.c.html").text, "the page of hold.c does not show the file")
    equal((site / "docs/examples/hold.c").read_text("utf-8"), example, "the download of hold.c")


def check_faults_are_detected(site):
    (site / "mutated.html").write_text('<main id="page-content"><a href="gone.html"></a><a href="/index.html"></a>'
                                       '<a href="index.html#gone"></a> <b>holdfastd</b>(8) <img src="//a.invalid/b">')
    (site / "mutated.css").write_text("@import url(https://a.invalid/font.css);")
    equal(sorted(faults(site)), [
        "mutated.css loads https://a.invalid", "mutated.html does not link holdfastd(8)",
        "mutated.html links to the missing anchor index.html#gone",
        "mutated.html links to the missing file /index.html", "mutated.html links to the missing file gone.html",
        "mutated.html loads //a.invalid/b"], "the faults of a mutated site")


def copy_checkout(t):
    """Return a checkout in which docs/, the README and the site's scripts are copies that the test can change."""
    checkout = Path(t.directory, "checkout")
    for name in "docs", "packaging":
        shutil.copytree(ROOT / name, checkout / name)
    shutil.copy(ROOT / "README.md", checkout)
    for path in ROOT.iterdir():
        if not (checkout / path.name).exists():
            (checkout / path.name).symlink_to(path)
    return checkout


def check_faulty_page_is_refused(t, checkout):
    for text, cause in (("# New\n", f"the navigation lacks {NEW_PAGE}"), ("No title\n", f"{NEW_PAGE} has no title"),
                        ("# New\n[a](gone.md)", "links to gone.md"), ("# New\n[a](../..)", "links to ../.."),
                        ("# New\nholdfast-run(8)", "mentions holdfast-run(8)"),
                        ("# New\n![a](https://a.invalid/b.png)", "from another host")):
        (checkout / NEW_PAGE).write_text(text)
        done = run_build(t, checkout / "refused", checkout)
        check(done.returncode == 1 and cause in done.stderr, f"for {text!r}: {done.returncode}, {done.stderr!r}")


def check_listed_page_renders_as_on_github(t, checkout):
    (checkout / NEW_PAGE).write_text("# New\n" + GITHUB_MARKDOWN)
    head, heading, table = (checkout / "README.md").read_text("utf-8").partition("\n## Documentation\n")
    table = table.replace("|\n| ", f"|\n| Extra | [new page]({NEW_PAGE}) |\n| ", 1)
    (checkout / "README.md").write_text(head + heading + table, "utf-8")
    site = build_site(t, Path(t.directory, "extended"), checkout)
    markup = (site / "docs/new.html").read_text("utf-8").replace("\n", "")
    for wanted in ('aria-current="page">New page</a>', "<li>outer<ul><li>inner</li></ul></li>",
                   '<h2 id="the---ttl-option--more">', '<h2 id="the---ttl-option--more-1">', "<code>x | y</code>",
                   'echo &lt;one&gt; # <a href="../man/holdfast-run.1.html">holdfast-run(1)</a></code></pre></li><li>',
                   '<a href="../man/holdfastd.8.html"><code>holdfastd</code>(8)</a>',
                   '<a href="concepts.html">holdfast(1) first</a>'):
        check(wanted in markup, f"the page lacks {wanted}: {markup[markup.index('<main'):]}")


def main(t):
    site = build_site(t, Path(t.directory, "site"))
    equal(sorted(faults(site)), [], "the faults of the site")
    done = run_build(t, site)
    check(done.returncode == 1 and "not an empty directory" in done.stderr, f"a second build: {done.stderr!r}")
    check_every_page_is_listed_and_indexed(site)
    check_man_pages_and_examples_are_complete(site)
    check_faults_are_detected(site)
    checkout = copy_checkout(t)
    check_faulty_page_is_refused(t, checkout)
    check_listed_page_renders_as_on_github(t, checkout)


if __name__ == "__main__":
    run_case(main)
