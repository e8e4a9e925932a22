// Hold a lock while the work runs. The mount stops the work after a loss.
import { once } from "node:events";
import { close, fsync, readFile } from "node:fs";
import { promisify } from "node:util";
import { Worker } from "node:worker_threads";

// Four waiting fs.open calls would fill the thread pool, so each wait uses a worker thread.
const opener = `const { parentPort: port } = require("node:worker_threads");
  port.on("message", (path) => port.postMessage(require("node:fs").openSync(path, "r+")));`;
const idle = [];

// The error's code is EAGAIN if the lock stays busy, and ETIMEDOUT in an outage.
export async function withLock(name, work) {
  const worker = idle.pop() ?? new Worker(opener, { eval: true, trackUnmanagedFds: false });
  worker.ref();
  worker.postMessage(`/locks/.wait=30s/${name}`);
  const [lock] = await once(worker, "message");
  worker.unref();
  idle.push(worker);
  try {
    return await work(BigInt(await promisify(readFile)(lock, "utf8")), () => promisify(fsync)(lock));
  } finally {
    await promisify(close)(lock);
  }
}
