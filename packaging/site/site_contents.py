"""Collect the pages and files of the site, resolve their links, and derive the navigation.

The site has the layout of the repository, with the man pages in man/.  It includes every file that a page links to, so
no link depends on the address of the repository.
"""
import html
import json
import posixpath
import re
import shutil
from collections import deque
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit

import site_html

ROOT = Path(__file__).resolve().parents[2]
IMAGE_SUFFIXES = {".gif", ".jpg", ".png", ".svg"}
MAN_NAME = r"(?:mount\.)?holdfast[a-z.-]*"
# The first and third alternatives consume existing links and other tags, so that only unlinked text is changed.
MENTION = re.compile(rf"<a .*?</a>|<(?P<tag>b|i|code|em|strong)>(?P<styled>{MAN_NAME})</(?P=tag)>\(\d\)|<[^>]*>"
                     rf"|(?<![\w.-])(?P<plain>{MAN_NAME})\(\d\)", re.S)


class SiteError(Exception):
    pass


@dataclass
class Page:
    title: str
    body: str


def published(path: str) -> str:
    """Return the site's path for a file of the repository.  MkDocs omits names that start with a dot."""
    return re.sub(r"(^|/)\.", r"\1", path)


def page_name(path: str) -> str:
    """Return the name by which MkDocs knows the page that shows this file or directory."""
    if (ROOT / path).is_dir():
        return published(f"{path}/index.md")
    return published(re.sub(r"(^|/)README\.md$", r"\1index.md", path) if path.endswith(".md") else f"{path}.md")


def page_url(name: str) -> str:
    return name.removesuffix(".md") + ".html"


def relative_url(target: str, origin: str) -> str:
    return quote(posixpath.relpath(target, posixpath.dirname(origin) or "."))


def find(pattern: str) -> list[str]:
    return sorted(str(path.relative_to(ROOT)) for path in ROOT.glob(pattern))


def documentation_table() -> list[tuple[str, list[tuple[str, str]]]]:
    """Return the rows of the README's table as (section, [(page's path, link text)])."""
    readme = site_html.from_markdown((ROOT / "README.md").read_text("utf-8"))
    table = re.search(r'<h2 id="documentation">.*?<tbody>(.*?)</tbody>', readme, re.S)
    if not table:
        raise SiteError('README.md has no table under "## Documentation"; restore it, as it defines the navigation')
    return [(site_html.text_of(section),
             [(path, site_html.text_of(text))
              for path, text in re.findall(r'<a href="([^":#]+\.md)[^>]*>(.*?)</a>', links, re.S)])
            for section, links in re.findall(r"<tr>\s*<td[^>]*>(.*?)</td>(.*?)</tr>", table[1], re.S)]


class Site:
    """All pages, by their MkDocs names, and the files that are copied unchanged."""

    def __init__(self, man_pages: dict[str, str]) -> None:
        self.pages: dict[str, Page] = {}
        self.documents: list[str] = []  # The repository's paths of the Markdown pages.
        self.copies: set[str] = set()
        self.man_pages = {f"{name[:-2]}({name[-1]})": f"man/{name}.md"
                          for name in sorted(man_pages, key=lambda name: (name[-1], name[:-2]))}
        self.pending = deque([*find("*.md"), *find(".github/SECURITY.md"), *find("docs/**/*.md")])
        for title, name in self.man_pages.items():
            body = self.link_documents(site_html.from_mandoc(title, man_pages[Path(name).stem]), name)
            self.pages[name] = Page(title, self.link_man_pages(body, name))
        while self.pending:
            path = self.pending.popleft()
            if page_name(path) not in self.pages:
                self.pages[page_name(path)] = self.render(path)

    def render(self, path: str) -> Page:
        source, name = ROOT / path, page_name(path)
        if source.is_dir():
            names = sorted(entry.name for entry in source.iterdir() if not entry.name.startswith((".", "__")))
            return Page(path, self.resolve_links(site_html.from_directory(path, names), f"{path}/", name))
        text = source.read_text("utf-8", errors="replace")
        if source.suffix != ".md":
            self.copies.add(path)
            return Page(path, site_html.from_source(path, text, relative_url(published(path), name)))
        self.documents.append(path)
        body = site_html.from_markdown(text)
        title = re.search(r"<h1[^>]*>(.*?)</h1>", body, re.S)
        if not title:
            raise SiteError(f"{path} has no title; start it with a line '# Title'")
        return Page(site_html.text_of(title[1]), self.link_man_pages(self.resolve_links(body, path, name), name))

    def include(self, path: str) -> str:
        """Add a file or directory of the repository to the site, and return its URL below the site's root."""
        if (ROOT / path / "README.md").is_file():
            path = posixpath.normpath(f"{path}/README.md")
        if Path(path).suffix in IMAGE_SUFFIXES:
            self.copies.add(path)
            return published(path)
        self.pending.append(path)
        return page_url(page_name(path))

    def resolve_links(self, body: str, path: str, name: str) -> str:
        """Point the links and images of the repository's file `path`, which becomes the page `name`, at the site."""
        def resolve(link: re.Match[str]) -> str:
            url = urlsplit(html.unescape(link[2]))
            if (url.scheme or url.netloc) and not link[1].endswith("href="):
                raise SiteError(f"{path} loads {link[2]} from another host; add the file to docs/images")
            if url.scheme or url.netloc or not url.path:
                return link[0]
            target = posixpath.normpath(posixpath.join(posixpath.dirname(path), unquote(url.path))).lstrip("/")
            if target.startswith("..") or not (ROOT / target).exists():
                raise SiteError(f"{path} links to {link[2]}, which is not in the repository; correct the link")
            anchor = f"#{url.fragment}" if url.fragment else ""
            return f'{link[1]}"{relative_url(self.include(target), name)}{anchor}"'

        return re.sub(r'(<\w+ (?:[^>]*? )?(?:href|src|srcset)=)"([^"]*)"', resolve, body)

    def link_man_pages(self, body: str, name: str) -> str:
        """Turn each mention of a Holdfast man page into a link."""
        def link(mention: re.Match[str]) -> str:
            if not mention["styled"] and not mention["plain"]:
                return mention[0]
            title = site_html.text_of(mention[0])
            if title not in self.man_pages:
                raise SiteError(f"{name} mentions {title}, which is not in packaging/man; correct the name or section")
            return f'<a href="{relative_url(page_url(self.man_pages[title]), name)}">{mention[0]}</a>'

        return MENTION.sub(link, body)

    def link_documents(self, body: str, name: str) -> str:
        """Turn the paths of manual pages in a man page into links."""
        def link(path: re.Match[str]) -> str:
            if not (ROOT / path[0]).is_file():
                raise SiteError(f"{name} mentions {path[0]}, which is not in the repository; correct the path")
            return f'<a href="{relative_url(self.include(path[0]), name)}">{path[0]}</a>'

        return re.sub(r"\bdocs/[\w/-]+\.md\b", link, body)

    def navigation(self) -> list[dict[str, object]]:
        """Return the `nav` setting of MkDocs, which lists each Markdown page and each man page once."""
        unlisted = set(self.documents) - {"README.md"}

        def take(links: list[tuple[str, str]]) -> list[dict[str, str]]:
            entries = []
            for path, text in links:
                if path in unlisted:
                    unlisted.remove(path)
                    entries.append({text[:1].upper() + text[1:]: page_name(path)})
            return entries

        def take_by_title(paths: list[str]) -> list[dict[str, str]]:
            return take([(path, self.pages[page_name(path)].title) for path in paths])

        manual = [(section, take(links)) for section, links in documentation_table()]
        internals = take_by_title(["HACKING.md", *find("docs/internals/**/*.md")])
        if missing := sorted(path for path in unlisted if path.startswith("docs/")):
            raise SiteError(f'the navigation lacks {", ".join(missing)}; add a link to the table "Documentation" in '
                            "README.md")
        sections = [*manual, ("Man pages", [{title: name} for title, name in self.man_pages.items()]),
                    ("Other pages", take_by_title(sorted(unlisted))), ("Internals", internals)]
        home: list[dict[str, object]] = [{"Home": "index.md"}]
        return home + [{section: entries} for section, entries in sections if entries]

    def write(self, directory: Path) -> None:
        """Write the input of MkDocs.  The .md files contain HTML, which mkdocs_hooks.py passes to the theme."""
        def create_parent(path: str) -> Path:
            (directory / path).parent.mkdir(parents=True, exist_ok=True)
            return directory / path

        for name, page in self.pages.items():
            title = json.dumps(page.title, ensure_ascii=False)
            create_parent(name).write_text(f"---\ntitle: {title}\n---\n{page.body}", "utf-8")
        for path in self.copies:
            shutil.copyfile(ROOT / path, create_parent(published(path)))
