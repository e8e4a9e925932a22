// Drives the Node.js client for case_clients.py, which describes the protocol.
"use strict";

const { setMaxListeners } = require("node:events");
const { readFileSync } = require("node:fs");
const { createInterface } = require("node:readline");
const holdfast = require("holdfast");

/** @type {Record<string, string>} */
const KINDS = { LockBusyError: "busy", LockLostError: "lost", UnavailableError: "unavailable", AbortError: "aborted" };

/** @param {holdfast.HoldfastError} error */
const report = (error) => console.log(`error ${KINDS[error.name] || error.status || 0} ${error.message}`);

/** @param {holdfast.Lease} lock @param {unknown[]} tokens */
async function hold(lock, tokens) {
  console.log(`held ${tokens} ${lock.owner}`);
  lock.signal.addEventListener("abort", () => {
    if (lock.signal.reason instanceof holdfast.LockLostError) console.log("lost");
  });
  for await (const line of createInterface({ input: process.stdin })) {
    if (line.startsWith("note")) await lock.setNote(line.slice(5)).then(() => console.log("noted"), report);
  }
}

async function main() {
  const { op, name, names, waits, prefix, tokenFile, token, username, password, caFile, timeout, ...options } =
    JSON.parse(process.argv[2]);
  const client = new holdfast.Client(undefined, {
    token: tokenFile ? async () => readFileSync(tokenFile, "utf8") : token,
    basicAuth: username ? { username, password } : undefined,
    caFile,
    timeout,
  });
  const interrupt = new AbortController(), { signal } = interrupt;
  process.on("SIGINT", () => interrupt.abort());
  if (op === "get") {
    const info = await client.get(name, { signal });
    return "info " + JSON.stringify(info && { name: info.name, holders: info.holders });
  }
  if (op === "watch") {
    process.stdin.on("end", () => interrupt.abort()).resume();
    try {
      for await (const state of client.watch(name, { prefix, signal })) {
        const locks = Object.fromEntries([...state.locks].map(([key, info]) => [key, info.holders]));
        console.log("state " + JSON.stringify({ current: state.current, locks }));
      }
    } catch (error) {
      process.stdin.destroy();
      if (error !== signal.reason) throw error;
    }
    return "closed";
  }
  if (op === "contend") {
    setMaxListeners(0, signal);
    await Promise.all([...waits].map((wait) => client.lock(name, { ...options, wait, signal })
      .then((lock) => lock.release()).then(() => console.log("released"), report)));
    await new Promise((resolve) => process.stdin.on("end", resolve).resume());
    return "closed";
  }
  if (op === "lock_all") {
    const locks = await client.lockAll(names, { ...options, signal });
    await hold(locks, [...names].map((member) => locks.tokens.get(member)));
    await locks[Symbol.asyncDispose]();
  } else {
    await client.withLock(name, { ...options, signal }, (lock) => hold(lock, [lock.token]));
  }
  return "released";
}

main().then(console.log, report);
