"""The gateway's page in a real browser, for the cases that look at it."""
from browser import Browser

# The names that the list shows, as a reader sees them.
NAMES = ("return [...document.querySelectorAll('.row a')].filter((a) => a.checkVisibility())"
         ".map((a) => a.innerText.replaceAll('\\n', ''))")


def shows(name):
    """A script: does the list show this lock?"""
    return f"{NAMES}.includes('{name}')"


def open_page(t, g):
    """A browser that shows a gateway's page, which is live."""
    b = Browser(t)
    visit(b, g)
    return b


def wait_healthy(b, seconds=60):
    b.wait_visible("#health[data-tone=good]", seconds)


def visit(b, g, seconds=60):
    b.open(f"http://127.0.0.1:{g.port}/ui")
    wait_healthy(b, seconds)
