// Runs on every page.  The pages are also readable without it.
"use strict";

// A search term matches at the start of a word, so that "lease" finds "leases" but not "release".
function pattern(term) {
  return new RegExp((/^[a-z]/.test(term) ? "(?<![a-z])" : "") + term.replace(/\W/g, "\\$&"), "i");
}

function contains(text, term) {
  return pattern(term).test(text);
}

// A menu is open while it has its own column.  The widths match those in site.css.
function collapseWhenNarrow(menu, width) {
  const wide = matchMedia(`(min-width: ${width})`);
  const update = () => menu?.toggleAttribute("open", wide.matches);
  wide.addEventListener("change", update);
  update();
}

// A section of a man page can span many screens, so a search result also names the text to scroll to.
function showMatch(text) {
  const blocks = [...document.querySelectorAll("main :is(h1, h2, h3, h4, dt, dd, p, li, tr, pre)")];
  const start = blocks.indexOf(document.getElementById(decodeURIComponent(location.hash.slice(1))));
  const end = blocks.findIndex((block, i) => i > start && block.matches("h1, h2, h3, h4"));
  const matches = blocks.slice(Math.max(start, 0), end < 0 ? undefined : end)
    .filter((block) => contains(block.textContent.replace(/\s+/g, " "), text));
  // The definition of an option is more useful than an earlier mention.
  const match = matches.find((block) => block.matches("dt")) ?? matches[0];
  match?.classList.add("match");
  match?.scrollIntoView({ block: "center" });
}

const siteMenu = document.getElementById("site-menu");
collapseWhenNarrow(siteMenu, "56em");
collapseWhenNarrow(document.getElementById("page-menu"), "76em");
siteMenu.scrollTop = (siteMenu.querySelector("[aria-current]")?.offsetTop ?? 0) - siteMenu.clientHeight / 2;

const wanted = new URLSearchParams(location.search).get("show");
// The browser scrolls to the anchor while the page loads, which would undo an earlier scroll.
if (wanted) addEventListener("load", () => requestAnimationFrame(() => showMatch(wanted)));
