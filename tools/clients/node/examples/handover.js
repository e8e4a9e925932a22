// Keep a lock across two CI stages.
//
//     lease=$(node handover.js)    # The first stage prints OWNER TOKEN.
//     node handover.js $lease      # The second stage adopts the lock and releases it.
"use strict";

const { Client } = require("holdfast");

const NAME = "deploy/staging";

async function main() {
  const client = new Client(), args = process.argv.slice(2);
  if (args.length === 0) {
    await client.withLock(NAME, { wait: 600 }, async (lock) => {
      await lock.detach({ ttl: 600 }); // The second stage must start within ten minutes.
      console.log(`${lock.owner} ${lock.token}`);
    });
  } else if (args.length === 2) {
    await using lock = await client.adopt(NAME, args[0], Number(args[1]));
    console.log(`adopted ${lock.token}`);
  } else {
    throw new Error("usage: handover.js [OWNER TOKEN]");
  }
}

main();
