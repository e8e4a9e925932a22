// Take one of three GPUs, and then two of them together.  Usage: node pool.js
"use strict";

const { Client } = require("holdfast");

const GPUS = ["gpu/0", "gpu/1", "gpu/2"];

async function main() {
  const client = new Client();
  {
    await using gpu = await client.lockAny(GPUS, { wait: 600 }); // The end of the block releases the lock.
    console.log(`single ${gpu.name} ${gpu.token}`);
  }

  // The job holds no GPU until two are free, so two such jobs cannot deadlock.
  await using pair = await client.lockAny(GPUS, { count: 2, wait: 600 });
  for (const [name, token] of pair.tokens) console.log(`pair ${name} ${token}`);
}

main();
