// A clock that includes the time spent in suspend.  All times in the client are in seconds.
"use strict";

const os = require("node:os");
const { onAbort } = require("./abort");

const TICK = 0.25; // Timers stop during suspend, so the deadline is checked at least this often.
const UPTIME_MS = 5; // Longest time between two readings of the uptime, while the clock is in use.

let clockOffset = -Infinity, checkedMonotonic = -Infinity, checkedWall = -Infinity;

/**
 * Reads a monotonic clock.  The uptime supplies the time spent in suspend.  It is coarse and slow to read, so it is
 * read only if another clock has moved.  A suspend moves the wall clock.
 */
function now() {
  let monotonic = performance.now();
  const wall = Date.now();
  if (monotonic - checkedMonotonic > UPTIME_MS || Math.abs(wall - checkedWall) > UPTIME_MS) {
    let uptime = -Infinity;
    try {
      uptime = os.uptime();
    } catch (error) { // Reading it can need a file descriptor.  The next reading detects a suspend.
      if (clockOffset === -Infinity) throw error;
    }
    checkedMonotonic = monotonic = performance.now();
    checkedWall = wall;
    clockOffset = Math.max(clockOffset, uptime - monotonic / 1000);
  }
  return monotonic / 1000 + clockOffset;
}

/**
 * Resolves after a delay, or as soon as `signal` is aborted.
 * @param {number} seconds @param {AbortSignal} [signal] @returns {Promise<void>}
 */
function sleep(seconds, signal) {
  return new Promise((resolve) => {
    const finish = () => {
      clearTimeout(timer);
      unsubscribe();
      resolve();
    };
    const timer = setTimeout(finish, signal?.aborted ? 0 : Math.max(0, seconds * 1000));
    const unsubscribe = onAbort(signal, finish);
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
    const unsubscribe = onAbort(signal, () => this.notify());
    for (let left; !this.isSet && !signal?.aborted && (left = deadline() - now()) > 0; ) {
      const { promise, resolve } = Promise.withResolvers();
      this.notify = () => resolve(undefined);
      const timer = setTimeout(this.notify, Math.min(left, 3600) * 1000); // A very long timer would fire immediately.
      await promise;
      clearTimeout(timer);
    }
    unsubscribe();
  }
}

exports.TICK = TICK;
exports.Wakeup = Wakeup;
exports.now = now;
exports.sleep = sleep;
