// Leader election.  Usage: node leader.js ADDRESS
"use strict";

const { once } = require("node:events");
const { Client, LockLostError, UnavailableError } = require("holdfast");

const NAME = "service/leader";
const client = new Client();
const stop = new AbortController(), { signal } = stop;
process.on("SIGINT", () => stop.abort());
process.on("SIGTERM", () => stop.abort());

async function follow() {
  for await (const state of client.watch(NAME, { signal })) {
    const leader = state.locks.get(NAME);
    console.log("leader", state.current ? leader?.note || "none" : "unknown");
  }
}

async function campaign() {
  while (!signal.aborted) {
    await client.withLock(NAME, { ttl: 10, wait: Infinity, signal }, async (lock) => {
      await lock.setNote(process.argv[2]);
      console.log(`leading ${lock.token}`);
      const lost = lock.signal;
      if (!lost.aborted) await once(lost, "abort", { signal }); // Do the leader's work here.
    }).catch((error) => {
      if (!(error instanceof LockLostError || error instanceof UnavailableError)) throw error;
      console.log("lost");
    });
  }
}

Promise.all([follow(), campaign()]).catch((error) => {
  if (!signal.aborted) throw error;
});
