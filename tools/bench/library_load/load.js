// The Node.js loads of tools/bench/libraries.py.  libraries_bench/worker.py describes the input and output.
"use strict";

const { readFileSync } = require("node:fs");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Client } = require("../../clients/node");

const NAME = `bench/${process.pid}`;
const SLOTS = 10;
const CONTENDERS = 16;
const FIRST_HOLDS_MS = 2; // The first holds are long, so that the queue fills and a second holder would overlap.
const [mode, url] = process.argv.slice(2);
const client = new Client(url, { caFile: process.env.CA_FILE });
const { protocol, hostname, port } = new URL(url);
const http = require(protocol === "https:" ? "node:https" : "node:http");
const agent = new http.Agent({ keepAlive: true, ca: readFileSync(process.env.CA_FILE) });

/** @type {(path: string, fields: object) => Promise<{token: number}>} */
function post(path, fields) {
  return new Promise((resolve, reject) => {
    const headers = { "Content-Type": "application/json" };
    http.request({ method: "POST", hostname, port, path, headers, agent }, (response) => {
      let text = "";
      response.on("data", (chunk) => { text += chunk; }).on("error", reject).on("end", () => {
        if (response.statusCode === 200) resolve(JSON.parse(text));
        else reject(new Error(`POST ${path} failed with status ${response.statusCode}: ${text}`));
      });
    }).on("error", reject).end(JSON.stringify({ lock_id: NAME, owner_id: "bare", ...fields }));
  });
}

const now = () => performance.now() / 1000;

/** @type {Record<string, () => Promise<unknown>>} */
const CYCLES = {
  async bare() {
    const { token } = await post("/locks/acquire", { ttl: 30 });
    await post("/locks/release", { token });
  },
  library: async () => (await client.lock(NAME)).release(),
};

/** @type {Record<string, (amount: number) => Promise<number[]>>} */
const WORKLOADS = {
  async cycles(seconds) {
    const start = now();
    let count = 0;
    for (; count === 0 || now() - start < seconds; count++) await CYCLES[mode]();
    return [count, now() - start];
  },
  async handoffs(amount) {
    /** @type {number[][]} */
    const holds = [];
    await Promise.all(Array.from({ length: CONTENDERS }, async (_, contender) => {
      while (holds.length < amount) {
        const lock = await client.lock(NAME, { wait: Infinity });
        const start = now();
        if (holds.length < CONTENDERS) await sleep(FIRST_HOLDS_MS);
        holds.push([contender, start, now()]);
        await lock.release();
      }
    }));
    return holds.flat();
  },
  async waiters(tasks) {
    const start = now();
    const other = await client.lock(`${NAME}-other`, { ttl: 3 });
    await Promise.all(Array.from({ length: tasks }, async () => {
      const lock = await client.lock(NAME, { limit: SLOTS, wait: Infinity });
      await sleep(1);
      await lock.release();
    }));
    await other.release(); // Rejects if the tasks have starved its renewals.
    return [tasks, now() - start];
  },
};

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const [workload, amount] = line.split(" ");
    console.log((await WORKLOADS[workload](Number(amount))).join(" "));
  }
}

main();
