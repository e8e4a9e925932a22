// Searches the index that MkDocs writes.  A section matches if every word of the query starts a word in it.
//
// The script of MkDocs is not used, because it reads "-" and ":" as operators, and so cannot find "--ttl" or "a:7100".
// pattern() and contains() are defined in page.js.
"use strict";

const RESULTS_MAX = 50;
const EXCERPT_CHARS = 240;
const DEFINITION = "• "; // In the index, this precedes each term that a man page defines.
const input = document.querySelector("input[name=q]");
const statusLine = document.getElementById("search-status");

// The index has an entry for each page, and one with an anchor for each of its sections.
async function loadSections() {
  const response = await fetch("search/search_index.json");
  if (!response.ok) throw new Error(`HTTP status ${response.status}`);
  const { docs } = await response.json();
  const pageTitles = new Map(docs.map((entry) => [entry.location, entry.title]));
  const decode = (markup) => new DOMParser().parseFromString(markup, "text/html").body.textContent;
  return docs.filter((entry) => entry.location.includes("#")).map((entry) => {
    const [page, anchor] = entry.location.split("#");
    const heading = entry.title.includes("&") ? decode(entry.title) : entry.title;
    return { page, anchor, heading, pageTitle: pageTitles.get(page), text: entry.text };
  });
}

// Returns 0 if a word is missing.  Headings and definitions count most, and repetitions count less and less.
function score({ page, pageTitle, heading, text }, words) {
  const phrase = words.join(" ");
  let total = (heading.toLowerCase() === phrase ? 8 : 0) + (contains(text, DEFINITION + phrase) ? 4 : 0)
    + (contains(`${heading} ${text}`, phrase) ? 4 : 0);
  for (const word of words) {
    const occurrences = text.split(pattern(word)).length - 1;
    const points = (contains(heading, word) ? 5 : 0) + (contains(pageTitle, word) ? 1 : 0) + Math.log2(1 + occurrences);
    if (points === 0) return 0;
    total += points;
  }
  // Most readers use Holdfast and do not work on it.
  return /^(docs\/internals\/|HACKING)/.test(page) ? total / 4 : total;
}

function element(name, properties, ...children) {
  const created = Object.assign(document.createElement(name), properties);
  created.append(...children);
  return created;
}

// Returns the nodes of an excerpt around the position, with the words marked.
function excerpt(text, position, words) {
  const start = text.lastIndexOf(" ", Math.max(position - EXCERPT_CHARS / 3, 0)) + 1;
  const end = `${text} `.indexOf(" ", Math.min(start + EXCERPT_CHARS, text.length));
  const shown = (start > 0 ? "… " : "") + text.slice(start, end) + (end < text.length ? " …" : "");
  const anyWord = new RegExp(`(${words.map((word) => pattern(word).source).join("|")})`, "i");
  return shown.split(anyWord).map((part, i) => (i % 2 ? element("mark", {}, part) : part));
}

function result(section, words) {
  const phrase = words.join(" ");
  const found = [DEFINITION + phrase, phrase, ...words].find((term) => contains(section.text, term)) ?? "";
  const show = contains(section.heading, phrase) ? "" : found.replace(DEFINITION, "");
  const query = show ? `?${new URLSearchParams({ show })}` : "";
  const title = [...new Set([section.pageTitle, section.heading])].join(" › ");
  return element("li", {}, element("a", { href: `${section.page}${query}#${section.anchor}` }, title),
    element("p", {}, ...excerpt(section.text, section.text.search(pattern(found)), words)));
}

function search(sections) {
  const words = input.value.toLowerCase().split(/\s+/).filter(Boolean);
  const matches = (words.length > 0 ? sections : []).map((section) => ({ section, points: score(section, words) }))
    .filter((match) => match.points > 0).sort((a, b) => b.points - a.points);
  document.getElementById("search-results")
    .replaceChildren(...matches.slice(0, RESULTS_MAX).map((match) => result(match.section, words)));
  const count = matches.length === 1 ? "1 section contains" : `${matches.length || "No"} sections contain`;
  const limit = matches.length > RESULTS_MAX ? ` The best ${RESULTS_MAX} are shown.` : "";
  statusLine.textContent = words.length > 0 ? `${count} “${input.value.trim()}”.${limit}`
    : "Type in the search field to search the manual and the man pages.";
}

input.value = new URLSearchParams(location.search).get("q") ?? "";
input.focus();
loadSections().then((sections) => {
  search(sections);
  input.addEventListener("input", () => {
    // The Back button then returns from a result to the same query.
    history.replaceState(null, "", `?${new URLSearchParams({ q: input.value })}`);
    search(sections);
  });
}, (error) => {
  statusLine.textContent = `Cannot load the search index: ${error.message}. Open the site through a web server.`;
});
