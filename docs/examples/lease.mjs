// Hold a lease while processing the lines of standard input.
// Usage: node lease.mjs PATH SECONDS NOTE
import { open, readFile } from "node:fs/promises";
import { createInterface } from "node:readline";

async function main(path, seconds, note) {
  let lease;
  try {
    lease = await open(path, "wx");
  } catch (error) {
    if (error.code !== "EEXIST") throw error;
    const report = await readFile(path, "utf8").catch(() => ""); // The holder may have just released the lease.
    for (const [, owner] of report.matchAll(/^owner=(.*)$/gm)) console.log(`held by ${owner}`);
    return 75;
  }
  try {
    await lease.write(`${note}\nrenew ${seconds}s\n`);
    for await (const item of createInterface({ input: process.stdin })) {
      await lease.write("renew\n");
      console.log(`processed ${item}`);
    }
    await lease.write("release\n");
    return 0;
  } catch (error) {
    console.error(`lost ${path}: ${error.message}`);
    return 79;
  } finally {
    await lease.close();
  }
}

main(...process.argv.slice(2)).then(process.exit);
