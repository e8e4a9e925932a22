// Take a slot of a semaphore, and show how many are in use.  Usage: node semaphore.js
"use strict";

const { Client } = require("holdfast");

async function main() {
  const client = new Client();
  await client.withLock("api/calls", { limit: 5, wait: 600 }, async () => {
    const info = await client.get("api/calls");
    if (info) console.log(`${info.holders.length} of ${info.limit} slots in use`);
  });
}

main();
