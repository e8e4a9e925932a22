"""Convert Markdown, man pages, source files and directories to the HTML of a page's body."""
import html
import re
import sys

try:
    from markdown_it import MarkdownIt  # type: ignore
except ImportError:
    sys.exit("packaging/site/build: cannot build the site: python3-markdown-it is not installed; run: tools/deps site")

# The manual is written for GitHub, which implements CommonMark.  The parser of MkDocs does not: it misreads a list that
# directly follows a paragraph, and code blocks and nested lists that are indented by fewer than four spaces.
MARKDOWN = MarkdownIt("commonmark").enable(["table", "strikethrough"])


def text_of(markup: str) -> str:
    return html.unescape(re.sub(r"<[^>]*>", "", markup))


def from_markdown(text: str) -> str:
    """Render the text with the heading anchors that GitHub generates."""
    used: set[str] = set()

    def add_anchor(heading: re.Match[str]) -> str:
        anchor = stem = re.sub(r"[^\w\- ]", "", text_of(heading[2]).lower()).replace(" ", "-")
        duplicates = 0
        while anchor in used:
            duplicates += 1
            anchor = f"{stem}-{duplicates}"
        used.add(anchor)
        return f'<h{heading[1]} id="{anchor}">{heading[2]}</h{heading[1]}>'

    body = re.sub(r"<!--.*?-->", "", MARKDOWN.render(text), flags=re.S)
    return re.sub(r"<h([1-6])>(.*?)</h\1>", add_anchor, body, flags=re.S)


def from_mandoc(title: str, fragment: str) -> str:
    """Give mandoc's output the structure of the other pages: one <h1>, and sections from <h2> on."""
    def demote(heading: re.Match[str]) -> str:
        level = 2 if heading[1] == "Sh" else 3
        return f'<h{level} id="{heading[2]}">{" ".join(heading[3].split())}</h{level}>'

    body = re.sub(r'<table class="(head|foot)">.*?</table>|<p class="Pp">\s*</p>', "", fragment, flags=re.S)
    body = re.sub(r'<a class="permalink"[^>]*>(.*?)</a>', r"\1", body, flags=re.S)
    body = re.sub(r'<h\d class="(Sh|Ss)" id="([^"]*)">(.*?)</h\d>', demote, body, flags=re.S)
    # mandoc 1.14.6 adds a line break before each indented line of an example.
    body = re.sub(r"<pre>.*?</pre>", lambda example: example[0].replace("<br/>\n", ""), body, flags=re.S)
    return f'<h1 id="page-title">{title}</h1>\n{body}'


def from_source(path: str, text: str, download_url: str) -> str:
    return (f'<h1>{html.escape(path)}</h1>\n<p><a href="{download_url}" download>Download this file</a></p>\n'
            f"<pre><code>{html.escape(text)}</code></pre>\n")


def from_directory(path: str, names: list[str]) -> str:
    items = "".join(f'<li><a href="{html.escape(name)}">{html.escape(name)}</a></li>\n' for name in names)
    return f"<h1>{html.escape(path)}/</h1>\n<ul>\n{items}</ul>\n"
