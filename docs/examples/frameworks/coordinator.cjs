// A run coordinator for node-cron. A task's `distributedLease` is the minimum time for which a run holds its lock.
const { LockBusyError, key } = require("holdfast");

exports.HoldfastCoordinator = class {
  #locks = new Map();

  constructor(client, directory) {
    this.client = client;
    this.directory = directory;
  }

  async shouldRun(run, leaseMs) {
    // node-cron appends the scheduled time to the task's name. With one lock per time, runs could overlap.
    const task = /^(.*):\d{4}-\d\d-\d\dT[\d:.]+Z$/s.exec(run)?.[1];
    if (task === undefined) throw new Error(`cannot lock ${run}: the key is not NAME:TIME; use node-cron 4.6`);
    try {
      this.#locks.set(run, await this.client.lock(`${this.directory}/${key(task)}`, { atLeast: leaseMs / 1000 }));
      return true;
    } catch (error) {
      if (error instanceof LockBusyError) return false;
      throw error; // node-cron logs the error and skips the run.
    }
  }

  async onComplete(run) {
    const lock = this.#locks.get(run);
    this.#locks.delete(run);
    await lock.release();
  }
};
