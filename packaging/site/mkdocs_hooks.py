"""Make MkDocs publish and index pages that are already HTML.  site_html.py explains why MkDocs does not render them."""
import re
from pathlib import Path
from typing import Any

from mkdocs.structure.toc import get_toc  # type: ignore

HEADING = re.compile(r'<h([1-6]) id="([^"]*)">(.*?)</h\1>', re.S)
INLINE_TAG = re.compile(r"</?(?:a|b|code|em|i|s|span|strong)\b[^>]*>")
OPTION = re.compile(r"<(b|code)>(?=-[^<]{1,30}</)")


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """Keep the HTML for the theme, and give the Markdown parser nothing."""
    # Without this class, a browser can break a line between "--" and the name of an option.
    page.meta["body"] = OPTION.sub(r'<\1 class="option">', markdown)
    return ""


def on_page_content(_html: str, page: Any, **_: Any) -> str:
    """Set the table of contents, and return the text that the search plugin indexes."""
    # The plugin inserts a space at each tag, which would split a term such as <b>ttl=</b><i>TIME</i>.
    text = INLINE_TAG.sub("", page.meta["body"])
    page.toc = get_toc([{"level": int(level), "id": anchor, "name": title, "children": []}
                        for level, anchor, title in HEADING.findall(text)])
    page.meta["body"] = HEADING.sub(
        r'<h\1 id="\2">\3<a class="permalink" href="#\2" aria-label="Link to this section"></a></h\1>',
        page.meta["body"])
    # search.js ranks the definition of an option, which this bullet marks, above mere mentions.
    return re.sub(r"<dt\b[^>]*>", r"\g<0>• ", text)


def on_post_build(config: Any) -> None:
    """Remove the sitemap, which is invalid because the build does not know the address of the site."""
    for sitemap in Path(config.site_dir).glob("sitemap.xml*"):
        sitemap.unlink()
