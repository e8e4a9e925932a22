// Precedes a client library's example. tests/e2e/lib/example_table.py describes the protocol.
globalThis.work = async () => {
  console.log("begin");
  if (await require("node:fs/promises").readFile("control", "utf8")) throw new Error("the work failed");
};
