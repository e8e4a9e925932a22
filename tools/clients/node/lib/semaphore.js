// A FIFO semaphore that limits concurrent requests.
"use strict";

const { Wakeup } = require("./clock");

class Semaphore {
  /** @param {number} slots */
  constructor(slots) {
    this.free = slots;
    /** @type {Set<Wakeup>} */
    this.queue = new Set();
    this.head = this.queue.values(); // A new iterator would have to skip the deleted entries.
  }

  /**
   * Takes a slot.  Returns false if the deadline passes or `signal` is aborted first.
   * @param {() => number} deadline @param {AbortSignal} [signal]
   */
  async acquire(deadline, signal) {
    if (this.free) {
      this.free--;
      return true;
    }
    const turn = new Wakeup();
    this.queue.add(turn);
    await turn.wait(deadline, signal);
    return !this.queue.delete(turn);
  }

  release() {
    const turn = this.queue.size ? this.head.next().value : undefined;
    if (turn) {
      this.queue.delete(turn);
      turn.set();
    } else {
      this.free++;
    }
  }
}

exports.Semaphore = Semaphore;
