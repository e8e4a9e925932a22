// A clock that includes the time spent in suspend.  All times in the client are in seconds.
"use strict";

const os = require("node:os");

const TICK = 0.25; // Timers stop during suspend, so the deadline is checked at least this often.

let clockOffset = -Infinity;

/** Reads a monotonic clock.  The uptime is coarse, but supplies the time spent in suspend. */
function now() {
  const uptime = os.uptime();
  const monotonic = performance.now() / 1000;
  clockOffset = Math.max(clockOffset, uptime - monotonic);
  return monotonic + clockOffset;
}

/**
 * Resolves after a delay, or as soon as `signal` is aborted.
 * @param {number} seconds @param {AbortSignal} [signal] @returns {Promise<void>}
 */
function sleep(seconds, signal) {
  return new Promise((resolve) => {
    const finish = () => {
      clearTimeout(timer);
      if (signal) signal.removeEventListener("abort", finish);
      resolve();
    };
    const timer = setTimeout(finish, signal && signal.aborted ? 0 : Math.max(0, seconds * 1000));
    if (signal) signal.addEventListener("abort", finish);
  });
}

/** A one-time event for one waiting caller. */
class Wakeup {
  constructor() {
    this.isSet = false;
    this.notify = () => {};
  }

  set() {
    this.isSet = true;
    this.notify();
  }

  /**
   * Resolves when the event is set, the deadline passes or `signal` is aborted.  The deadline can move later.
   * @param {() => number} deadline @param {AbortSignal} [signal]
   */
  async wait(deadline, signal) {
    for (let left = 0; !this.isSet && !(signal && signal.aborted) && (left = deadline() - now()) > 0; ) {
      let timer;
      await new Promise((resolve) => {
        this.notify = () => resolve(undefined);
        timer = setTimeout(this.notify, Math.min(left, 3600) * 1000); // A very long timer would fire immediately.
        if (signal) signal.addEventListener("abort", this.notify);
      });
      clearTimeout(timer);
      if (signal) signal.removeEventListener("abort", this.notify);
    }
  }
}

module.exports = { TICK, Wakeup, now, sleep };
