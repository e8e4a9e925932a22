// Runs docs/examples/hold.mjs as a service. tests/e2e/lib/example_table.py describes the protocol.
import { readFile, stat } from "node:fs/promises";
import { setTimeout } from "node:timers/promises";
import { withLock } from "./hold.mjs";

async function work(token, check) {
  await check();
  console.log(`begin ${token}`);
  const order = await readFile("control", "utf8");
  await setTimeout(1, null, order === "c" ? { signal: AbortSignal.abort() } : {});
  for (; order === "l"; await setTimeout(10)) await check();
  if (order) throw new Error("the work failed");
  console.log(`end ${token}`);
}

// Each line of input causes a call in the thread pool, and takes another lock.
process.stdin.on("data", () => stat(".").then(() => withLock("other", () => console.log("responsive"))));
const [length, rounds] = process.argv.slice(2).map(Number);
await Promise.all(Array.from({ length }, async () => {
  for (let i = 0; i < rounds; i++) await withLock("job", work).catch((e) => console.log(`error ${e.code ?? e}`));
}));
console.log("idle");
