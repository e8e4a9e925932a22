// The timeline: a row for each lock and a bar for each hold, from GET /history.
import { Problem, historyPage } from "./api.js";
import { find, make, say } from "./dom.js";
import { addressOf, plainText, whoAndHostOf, writeName, writeText } from "./names.js";
import { fullTime, instant, now, span } from "./times.js";

const HOUR_MS = 3600000;
const periods = { hour: HOUR_MS, day: 24 * HOUR_MS, week: 168 * HOUR_MS };
const REFRESH_MS = 15000;
const PAGES_MAX = 10; // Of 1000 holds each.
const ROWS_MAX = 300;
const SLOTS = 2000; // Holds that would cover the same of this many parts of a row share one bar.

const shares = {
  all: "Holds",
  jobs: "Jobs",
  long: "Long holds",
  abnormal: "Expired or broken holds",
  short: "Short holds",
  frequent: "Holds of very busy locks",
};
const reasons = {
  missed: "were not recorded",
  counted: "were too many, and some were only counted",
  evicted: "were removed to stay within the history's limits",
  unlisted: "that still exist are too many to list: select a directory",
  unloaded: "are too many to draw, so only failures are shown: select a lock or a shorter period",
  unloadedFailures: "include too many failures to draw: select a lock or a shorter period",
};

const hourFormat = new Intl.DateTimeFormat(undefined, { hour: "2-digit", minute: "2-digit", hourCycle: "h23" });
const dayFormat = new Intl.DateTimeFormat(undefined, { weekday: "short" });
const duration = (ms) => (ms < 1000 ? `${ms} ms` : span(ms));

function describe(hold) {
  const ending = { held: "still held", broken: `broken by ${hold.broken_by}`, unknown: "end unknown" };
  const result = hold.exit_status !== undefined ? `exit status ${hold.exit_status}` : hold.failed ? "failed" : "ok";
  return [
    `${hold.lock_id}: ${whoAndHostOf(hold)}`,
    `from ${fullTime(instant(hold.start))} for ${duration(hold.duration_ms)}`,
    hold.waited_ms > 0 && `waited ${duration(hold.waited_ms)}`,
    ending[hold.end] ?? hold.end,
    hold.run_ms !== undefined && `job: ${result} after ${duration(hold.run_ms)}`,
    hold.note && `note: ${hold.note}`,
    `token ${hold.token}`,
  ]
    .filter(Boolean)
    .join(" · ");
}

// Return the times of the axis labels: quarters of an hour, quarters of a day, or midnights.
function ticks(period, from, to) {
  const found = [];
  const date = new Date(from);
  date.setHours(0, 0, 0, 0);
  // A label in the last eighth would be cut off on a narrow screen.
  while (date < to - (to - from) / 8) {
    if (date > from) found.push(Number(date));
    if (period === "hour") date.setTime(Number(date) + HOUR_MS / 4);
    else date.setHours(date.getHours() + (period === "day" ? 6 : 24));
  }
  return found;
}

// Add the pages of a query to `data`.  Holds beyond PAGES_MAX become a gap with the given reason.
async function load(data, query, reason, signal) {
  let cursor = null,
    oldest = new Date(data.to).toISOString();
  for (let n = 0; n < PAGES_MAX; n++) {
    const page = await historyPage({ ...query, ...(cursor && { cursor }) }, signal);
    for (const hold of page.records) data.holds.set(hold.token, hold);
    for (const gap of page.gaps) data.gaps.set(`${gap.reason} ${gap.share} ${gap.from}`, gap);
    data.completeSince = Math.max(data.completeSince, instant(page.complete_since));
    oldest = page.records.at(-1)?.start ?? oldest;
    cursor = page.cursor;
    if (cursor === null) return true;
  }
  data.gaps.set(reason, { reason, share: "all", from: null, to: oldest });
  return false;
}

export class Timeline {
  paused = false;
  #onProblem;
  #route = null;
  #data = null;
  #loading = new AbortController();
  #timer = 0;

  constructor(onProblem) {
    this.#onProblem = onProblem;
    find("timeline-rows").addEventListener("keydown", (event) => {
      const next = { ArrowLeft: "previousElementSibling", ArrowRight: "nextElementSibling" }[event.key];
      if (next && event.target.matches(".span")) event.target[next]?.focus();
    });
  }

  // Show the holds at and below `path` in the last hour, day or week that match the words of `search`.
  open(path, period, search) {
    const route = { path, period: Object.hasOwn(periods, period) ? period : "day", search };
    const isSame = this.#route?.path === path && this.#route.period === route.period;
    this.#route = route;
    for (const link of find("periods").children) {
      const query = new URLSearchParams({ history: link.dataset.period, ...(search && { find: search }) });
      link.href = `${addressOf(path)}?${query}`;
      link.setAttribute("aria-current", String(link.dataset.period === route.period));
    }
    find("timeline-scope").hidden = path === "";
    find("timeline-all").href = `#/?history=${route.period}`;
    writeText(find("timeline-path"), path);
    if (isSame && this.#data) {
      this.#draw();
      return;
    }
    this.#clear("Loading…");
    void this.#refresh();
  }

  close() {
    this.#route = null;
    this.#loading.abort();
    clearTimeout(this.#timer);
  }

  #clear(message) {
    this.#data = null;
    for (const id of ["timeline-rows", "timeline-axis", "timeline-gaps"]) find(id).replaceChildren();
    writeText(find("timeline-detail"), "");
    say(find("timeline-state"), message);
  }

  async #refresh() {
    this.#loading.abort();
    clearTimeout(this.#timer);
    const { signal } = (this.#loading = new AbortController());
    const length = periods[this.#route.period];
    const data = { holds: new Map(), gaps: new Map(), completeSince: 0, from: now() - length, to: now() };
    const query = { path: this.#route.path, since: `${length}ms` };
    try {
      if (!this.#data || !(this.paused || document.hidden)) {
        // A busy lock must not hide the failures of the period.
        if (!(await load(data, query, "unloaded", signal)))
          await load(data, { ...query, failed: true }, "unloadedFailures", signal);
        if (signal.aborted) return;
        this.#data = data;
        this.#draw();
      }
    } catch (problem) {
      if (signal.aborted) return;
      if (!(problem instanceof Problem)) throw problem;
      this.#onProblem(problem);
      this.#clear(`Cannot load the history: ${problem.message}`);
    }
    this.#timer = setTimeout(() => this.#refresh(), REFRESH_MS);
  }

  // Return the position of a time in a row, from 0 to 1.
  #at(time) {
    const { from, to } = this.#data;
    return Math.min(1, Math.max(0, (time - from) / (to - from)));
  }

  #place(element, from, to) {
    element.style.setProperty("--from", this.#at(from));
    element.style.setProperty("--length", this.#at(to) - this.#at(from));
    return element;
  }

  #bars(holds) {
    const bars = new Map();
    for (const hold of holds) {
      const from = instant(hold.start),
        to = from + hold.duration_ms;
      const kind = hold.failed ? "failed" : hold.end === "held" ? "held" : "ended";
      const key = [kind, ...[from, to].map((time) => Math.round(this.#at(time) * SLOTS))].join();
      if (!bars.has(key)) bars.set(key, { hold, from, to, kind, n: 0 });
      bars.get(key).n++;
    }
    return [...bars.values()].reverse().map(({ hold, from, to, kind, n }, i) => {
      const text = describe(hold) + (n > 1 ? ` · and ${n - 1} more at this time` : "");
      const select = () => writeText(find("timeline-detail"), text);
      const bar = make("button", {
        type: "button",
        class: `span ${kind}`,
        title: plainText(text),
        tabindex: i === bars.size - 1 ? 0 : -1,
        "data-token": hold.token,
        onfocus: select,
        onclick: select,
      });
      return this.#place(bar, from, to);
    });
  }

  #row(name, holds) {
    const link = make(
      "a",
      { href: `${addressOf(name)}?history=${this.#route.period}`, title: plainText(name) },
      make("span", { class: "folder" }),
      make("span", { class: "leaf" }),
    );
    writeName(link, name);
    const nFailed = holds.filter((hold) => hold.failed).length;
    const gaps = [...this.#data.gaps.values()].map((gap) =>
      this.#place(make("span", { class: "gap" }), instant(gap.from) ?? 0, instant(gap.to)),
    );
    return make(
      "li",
      { class: "lane" },
      make("span", { class: "label" }, link, nFailed > 0 && make("b", { class: "wrong", text: `${nFailed} failed` })),
      make("span", { class: "track" }, gaps, this.#bars(holds)),
    );
  }

  #draw() {
    const { holds, gaps, completeSince, from, to } = this.#data,
      { period, search } = this.#route;
    const words = search.toLowerCase().split(/\s+/).filter(Boolean),
      locks = new Map();
    for (const hold of holds.values()) {
      const text = `${hold.lock_id}\n${whoAndHostOf(hold)}\n${hold.note}`.toLowerCase();
      if (!words.every((word) => text.includes(word))) continue;
      if (!locks.has(hold.lock_id)) locks.set(hold.lock_id, []);
      locks.get(hold.lock_id).push(hold);
    }
    // If there are too many rows, those with failures are kept first, and then those of jobs.
    const rank = (name) => Math.max(...locks.get(name).map((hold) => 2 * hold.failed + hold.job));
    const names = [...locks.keys()]
      .map((name) => [rank(name), name])
      .sort((a, b) => b[0] - a[0])
      .slice(0, ROWS_MAX)
      .map(([, name]) => name)
      .sort();
    const focused = document.activeElement?.dataset.token;
    find("timeline-rows").replaceChildren(...names.map((name) => this.#row(name, locks.get(name))));
    if (focused) find("timeline-rows").querySelector(`[data-token="${focused}"]`)?.focus({ preventScroll: true });
    const format = period === "week" ? dayFormat : hourFormat;
    find("timeline-axis").replaceChildren(
      ...ticks(period, from, to).map((time) => this.#place(make("span", { text: format.format(time) }), time, time)),
    );
    find("timeline-gaps").replaceChildren(
      ...[...gaps.values()].map((gap) => {
        const when = `${gap.from ? `From ${fullTime(instant(gap.from))} until` : "Until"} ${fullTime(instant(gap.to))}`;
        const what = `${shares[gap.share] ?? "Holds"} ${reasons[gap.reason] ?? "are missing"}`;
        return make("li", { text: `${when}: ${what}.` });
      }),
    );
    const nHidden = locks.size - names.length;
    const rest = nHidden > 0 ? `${nHidden} more locks are not shown: search for one. ` : "";
    const none = locks.size === 0 ? "No matching holds are recorded for this period. " : "";
    say(find("timeline-state"), `${none}${rest}The history is complete since ${fullTime(completeSince)}.`);
  }
}
