// Run an hourly job on only one host.  Schedule `node once.js` on every host.
"use strict";

const { Client } = require("holdfast");

async function main() {
  // The lock stays held for ten minutes, so a host whose clock is late skips the job.
  // A host that was paused skips it because the hour is claimed.
  const ran = await new Client().runOnce("jobs/report", { atLeast: 600, every: 3600 }, async (lock) => {
    console.log(`ran ${lock.token}`); // Do the job's work here.
  });
  if (!ran) console.log("skipped");
}

main();
