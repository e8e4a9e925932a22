// The Node.js loads of tools/bench/libraries.py.  libraries_bench/measure.py describes the input and output.
"use strict";

const { readFileSync } = require("node:fs");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Client } = require("../../clients/node");

const NAME = `bench/${process.pid}`;
const SLOTS = 10;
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

/** @type {(seconds: number, cycle: () => Promise<unknown>) => Promise<number>} */
async function repeat(seconds, cycle) {
  let cycles = 0;
  for (const end = performance.now() + 1000 * seconds; cycles === 0 || performance.now() < end; cycles++) await cycle();
  return cycles;
}

/** @type {Record<string, (amount: number) => Promise<number>>} */
const MODES = {
  bare: (seconds) => repeat(seconds, async () => {
    const { token } = await post("/locks/acquire", { ttl: 30 });
    await post("/locks/release", { token });
  }),
  library: (seconds) => repeat(seconds, async () => (await client.lock(NAME)).release()),
  async waiters(tasks) {
    const other = await client.lock(`${NAME}-other`, { ttl: 3 });
    await Promise.all(Array.from({ length: tasks }, async () => {
      const lock = await client.lock(NAME, { limit: SLOTS, wait: Infinity });
      await sleep(1);
      await lock.release();
    }));
    await other.release(); // Rejects if the tasks have starved its renewals.
    return tasks;
  },
};

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const start = performance.now(), cpu = process.cpuUsage();
    const cycles = await MODES[mode](Number(line));
    const { user, system } = process.cpuUsage(cpu);
    console.log(`${cycles} ${(performance.now() - start) / 1e3} ${(user + system) / 1e6}`);
  }
}

main();
