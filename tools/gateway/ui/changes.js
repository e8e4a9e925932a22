// The list of recent lock events, newest first.  Renewals are omitted.
import { find, make, say } from "./dom.js";
import { addressOf, hostOf, plainText, whoOf, writeName, writeText } from "./names.js";
import { clockTime, instant, now } from "./times.js";

const EVERY_MS = 500, // Minimum redraw interval.
  KEPT_MS = 15 * 60000,
  KEPT_MAX = 2000,
  DRAWN_MAX = 100;

const endings = {
  released: ["released by", "calm"],
  expired: ["ran out for", "warn", "Its lease ended before it was renewed or released."],
  broken: ["broken, lost by", "bad", "An operator broke the hold."],
  session_ended: ["lost by", "warn", "The holder's host or mount is gone."],
};

// Return [label, severity, explanation] for an event.
function wordsOf(type, event) {
  if (type === "ended") return endings[event.reason] ?? [`ended (${event.reason}) for`, "calm"];
  return {
    granted: ["taken by", "good"],
    queued: ["awaited by", "wait"],
    refused: ["no longer awaited by", "calm"],
    converted: [`now ${event.mode} for`, "calm"],
    noted: ["new note of", "calm"],
    renamed: ["renamed by", "calm"],
  }[type];
}

export class Changes {
  #kept = []; // Oldest first.
  #drawn = null;
  #drawnAt = 0;
  #held = false;

  constructor() {
    // Do not move entries while the user is about to click one.
    const list = find("changes-list");
    for (const [type, held] of [
      ["pointerenter", true],
      ["pointerleave", false],
      ["focusin", true],
      ["focusout", false],
    ])
      list.addEventListener(type, () => {
        this.#held = held;
      });
  }

  add(type, event) {
    const words = wordsOf(type, event);
    if (!words) return;
    const name = event.lock_id ?? event.new_lock_id;
    this.#kept.push({ name, words, at: instant(event.at) ?? now(), who: whoOf(event), host: hostOf(event) });
    if (this.#kept.length > 2 * KEPT_MAX) this.#kept.splice(0, KEPT_MAX);
  }

  // Return the events of one lock, or of all locks.
  list(name) {
    const since = now() - KEPT_MS,
      found = [];
    for (let i = this.#kept.length - 1; i >= 0 && this.#kept[i].at >= since && found.length < DRAWN_MAX; i--)
      if (name === undefined || this.#kept[i].name === name) found.push(this.#kept[i]);
    return found;
  }

  draw() {
    if (this.#held || performance.now() - this.#drawnAt < EVERY_MS) return;
    this.#drawnAt = performance.now();
    const newest = this.#kept.at(-1);
    if (newest !== this.#drawn) {
      find("changes-list").replaceChildren(...this.list().map((change) => itemOf(change, true)));
      this.#drawn = newest;
    }
    const empty = this.#kept.length === 0;
    find("changes-empty").hidden = !empty;
    const minute = now() - 60000;
    let n = 0;
    while (n < this.#kept.length && this.#kept[this.#kept.length - 1 - n].at >= minute) n++;
    say(find("changes-rate"), n > 0 ? `${n.toLocaleString()} in the last minute` : "");
  }
}

export function itemOf({ name, words: [text, tone, meaning], at, who, host }, linked) {
  const item = make("li", { class: `change ${tone}` }, make("time", { text: clockTime(at) }));
  if (linked) {
    const link = make(
      "a",
      { href: addressOf(name), title: plainText(name), "aria-label": plainText(name) },
      make("span", { class: "folder" }),
      make("span", { class: "leaf" }),
    );
    writeName(link, name);
    item.append(link);
  }
  const by = make("span", { class: "by" });
  writeText(by, host ? `${who} on ${host}` : who);
  item.append(make("span", { class: "what", title: meaning }, make("b", { text }), " ", by));
  return item;
}
