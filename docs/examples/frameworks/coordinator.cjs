// A run coordinator for node-cron. A task's `distributedLease` is the minimum time for which a run holds its lock.
const { pathToFileURL } = require("node:url");
const { Worker } = require("node:worker_threads");
const { LockBusyError, key } = require("holdfast");

// The CommonJS and ES modules of node-cron have separate lists of tasks.
const modules = Promise.all([require("node-cron"), import("node-cron")]);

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
    let tasks;
    try {
      tasks = dueTasks(await modules, name, new Date(time));
    } catch (error) {
      console.error(error.message); // node-cron does not log the error if the task is a background task.
      throw error;
    }
    if (tasks.length === 0) return false;
    try {
      const lock = await this.client.lock(`${this.directory}/${key(name)}`, { atLeast: leaseMs / 1000 });
      if (isTooLate(run, time, leaseMs)) {
        await lock.release({ failed: true });
        return false;
      }
      const unwatch = whenCanceled(tasks, () => this.onComplete(run).catch(console.error));
      this.#runs.set(run, { lock, unwatch });
      return true;
    } catch (error) {
      if (error instanceof LockBusyError) return false;
      throw error; // node-cron logs the error and skips the run.
    }
  }

  async onComplete(run) {
    const held = this.#runs.get(run);
    this.#runs.delete(run);
    held?.unwatch();
    await held?.lock.release();
  }
};

// The thread exits when the task returns, even if the task has left a connection or a timer open.
const WORKER = new URL("data:text/javascript," + encodeURIComponent(`
  import { workerData } from "node:worker_threads";
  const { task } = await import(workerData.url);
  if (typeof task !== "function") throw new TypeError(workerData.url + " exports no function named task; add one");
  await task(workerData.context);
  process.exit(0);
`));

// Returns a task that calls the export `task` of `file` in a new worker thread, where it can block without stopping
// the renewals.  The export receives the dates of node-cron's context, and its result is discarded.
exports.inWorker = (file) => ({ date, dateLocalIso, triggeredAt }) => new Promise((resolve, reject) => {
  const workerData = { url: pathToFileURL(file).href, context: { date, dateLocalIso, triggeredAt } };
  let failure;
  new Worker(WORKER, { workerData })
    .on("error", (error) => { failure = error; })
    .on("exit", (code) => code === 0 ? resolve() : reject(failure ?? new Error(`${file} exited with status ${code}`)));
});

// After a pause, the lock of another host's run can have expired. The other half of the lease is for clock skew.
function isTooLate(run, time, leaseMs) {
  if (Date.now() - Date.parse(time) < Math.max(leaseMs / 2, 1000)) return false;
  process.emitWarning(`cannot run ${run}: it is so late that another host may have completed it; ` +
    "if this host was not paused, raise distributedLease");
  return true;
}

// Returns the tasks that can have requested a run, since tasks can share a name.  Throws if the end of the run could
// go unreported, because this process would then renew the lock forever, and no host would run the task again.
function dueTasks(crons, name, time) {
  const named = crons.flatMap((cron) => [...cron.getTasks().values()]).filter((task) => task.name === name);
  const refuse = (reason) => { throw new Error(`cannot run the task ${name}: ${reason}`); };
  if (named.length === 0) {
    refuse("node-cron does not list it; make coordinator.cjs load the same copy of node-cron as the application");
  }
  if (named.some((task) => !task.isExecuting)) refuse("it has no isExecuting(); upgrade node-cron to 4.7 or later");
  const due = named.filter((task) => task.getStatus() !== "stopped" && (named.length === 1 || task.match(time)));
  if (due.some(isBackground)) {
    refuse("it is a background task, and node-cron does not report every exit of its process; " +
      "replace its path with inWorker(require.resolve(PATH)) from coordinator.cjs");
  }
  return due;
}

// node-cron documents that start() has no effect on a started task, and returns a promise only for a background task.
function isBackground(startedTask) {
  const result = startedTask.start();
  result?.catch(console.error);
  return result !== undefined;
}

// stop() cancels a run that is still waiting for its `maxRandomDelay`, and node-cron then never calls onComplete().
// Calls `callback` when none of `tasks` can still execute the run.  Returns a function that ends the watch.
function whenCanceled(tasks, callback) {
  const remaining = new Set(tasks);
  const listeners = new Map(tasks.map((task) => [task, () => setImmediate(() => {
    if (!task.isExecuting() && remaining.delete(task) && remaining.size === 0) callback();
  })]));
  listeners.forEach((listener, task) => task.on("task:stopped", listener));
  return () => {
    remaining.clear();
    listeners.forEach((listener, task) => task.off("task:stopped", listener));
  };
}
