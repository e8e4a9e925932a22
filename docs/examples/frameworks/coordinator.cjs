// A run coordinator for node-cron. A task's `distributedLease` is the minimum time for which a run holds its lock.
const { LockBusyError, key } = require("holdfast");

// The CommonJS and ES modules of node-cron have separate lists of tasks.
const modules = [require("node-cron")];
import("node-cron").then((esm) => modules.push(esm));
// A destroyed task is no longer listed, but its process can still request a run, and then receives no reply.
const knownNames = new Set();

exports.HoldfastCoordinator = class {
  #runs = new Map();

  constructor(client, directory) {
    this.client = client;
    this.directory = directory;
  }

  async shouldRun(run, leaseMs) {
    // node-cron appends the scheduled time to the task's name. With one lock per time, runs could overlap.
    const [, name, time] = /^(.*):(\d{4}-\d\d-\d\dT[\d:.]+Z)$/s.exec(run) ?? [];
    if (name === undefined) throw new Error(`cannot lock ${run}: the key is not NAME:TIME; use node-cron 4.7`);
    if (isTooLate(run, time, leaseMs)) return false;
    const watch = new RunWatch(name, new Date(time));
    try {
      const lock = await this.client.lock(`${this.directory}/${key(name)}`, { atLeast: leaseMs / 1000 });
      if (isTooLate(run, time, leaseMs)) {
        watch.close();
        await lock.release({ failed: true });
        return false;
      }
      this.#runs.set(run, { lock, watch });
    } catch (error) {
      watch.close();
      if (error instanceof LockBusyError) return false;
      throw error; // node-cron logs the error and skips the run.
    }
    watch.whenAbandoned(() => this.onComplete(run).catch(console.error));
    return this.#runs.has(run);
  }

  async onComplete(run) {
    const held = this.#runs.get(run);
    this.#runs.delete(run);
    held?.watch.close();
    await held?.lock.release();
  }
};

// After a pause, the lock of another host's run can have expired. The other half of the lease is for clock skew.
function isTooLate(run, time, leaseMs) {
  if (Date.now() - Date.parse(time) < Math.max(leaseMs / 2, 1000)) return false;
  process.emitWarning(`cannot run ${run}: it is so late that another host may have completed it; ` +
    "if this host was not paused, raise distributedLease");
  return true;
}

// Detects the end of a run for which node-cron never calls onComplete(). Tasks can share a name, so the run is
// abandoned only when none of the tasks that were due can still execute it.
class RunWatch {
  #isKnown;
  #due;
  #removers = [];
  #callback;

  constructor(name, time) {
    const tasks = modules.flatMap((cron) => [...cron.getTasks().values()]).filter((task) => task.name === name);
    // Otherwise the missing method would crash the application only when it stops a running task.
    if (tasks.some((task) => !task.isExecuting)) {
      throw new Error(`cannot watch the task ${name}: it has no isExecuting(); upgrade node-cron to 4.7 or later`);
    }
    if (tasks.length > 0) knownNames.add(name);
    this.#isKnown = knownNames.has(name);
    if (!this.#isKnown) {
      process.emitWarning(`cannot watch the task ${name}, which keeps its lock if its process dies: it is not listed ` +
        "in node-cron; make coordinator.cjs load the same copy of node-cron as the application");
    }
    this.#due = new Set(tasks.filter((task) => canRun(task) && (tasks.length === 1 || task.match(time))));
    for (const task of this.#due) {
      // A background task skips the run if the acquisition takes over 5 s, even if it then succeeds.
      this.#listen(task, "execution:skipped", ({ date }) => +date === +time && this.#drop(task));
      // The task's events miss an exit with status 0 or by SIGTERM, and "task:stopped" precedes the end of the run.
      if (task.forkProcess) this.#listen(task.forkProcess, "exit", () => this.#drop(task));
    }
  }

  whenAbandoned(callback) {
    this.#callback = callback;
    if (this.#isKnown && this.#due.size === 0) callback();
    for (const task of [...this.#due].filter((task) => !isBackground(task))) {
      // stop() cancels a run that is still waiting for its `maxRandomDelay`.
      this.#listen(task, "task:stopped", () => setImmediate(() => task.isExecuting() || this.#drop(task)));
    }
  }

  close() {
    this.#callback = undefined;
    this.#removers.forEach((remove) => remove());
  }

  #listen(emitter, event, listener) {
    emitter.on(event, listener);
    this.#removers.push(() => emitter.off(event, listener));
  }

  #drop(task) {
    this.#due.delete(task);
    if (this.#due.size === 0) this.#callback?.();
  }
}

// `forkProcess` is undocumented, but no public interface of node-cron reports every exit of a task's process.
const isBackground = (task) => "forkProcess" in task;
const canRun = (task) => task.getStatus() !== "stopped" && (!isBackground(task) || task.forkProcess?.connected);
