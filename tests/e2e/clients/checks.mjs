// Checks of the Node.js client that the shared scenarios cannot express.  case_client_node.py runs them.
import assert from "node:assert/strict";
import dns from "node:dns";
import { getEventListeners } from "node:events";
import net from "node:net";
import os from "node:os";
import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { Client, LockLostError, UnavailableError, key } from "holdfast";

const client = new Client(undefined, { timeout: 60 });
const LONG = { ttl: 600 };

async function nextCurrent(watch) {
  for (;;) {
    const { value } = await watch.next();
    if (value.current) return value;
  }
}

test("invalid options throw before anything is acquired", async () => {
  for (const options of [5000, "", true, null, [], () => {}, new AbortController().signal, { tll: 5 }]) {
    const expected = { name: "TypeError", message: /^(invalid options|unknown option "tll")/ };
    assert.throws(() => new Client(undefined, options), expected);
    assert.throws(() => client.watch("options", options), expected);
    await assert.rejects(client.get("options", options), expected);
    await assert.rejects(client.lock("options", options), expected);
    await assert.rejects(client.lockAll(["options"], options), expected);
    await assert.rejects(client.lockAny(["options"], options), expected);
    await assert.rejects(client.adopt("options", "owner", 1, options), expected);
    await assert.rejects(client.runOnce("options", options, () => {}), expected);
    await assert.rejects(client.withLock("options", options, () => {}), expected);
  }
  await assert.rejects(client.lockAll("options"), TypeError);
  await assert.rejects(client.lockAny("options"), TypeError);
  await assert.rejects(client.runOnce("options", {}, () => {}), /atLeast/);
  for (const count of [0, 2, 0.5, "1", null]) await assert.rejects(client.lockAny(["options"], { count }), RangeError);
  for (const token of [undefined, 0, NaN, "1"]) await assert.rejects(client.adopt("options", "a", token), TypeError);
  assert.equal(await client.get("options"), null);
});

test("await using releases a lock, also after an exception, and reports a loss", async () => {
  const failure = new Error("the work failed");
  /** @param {{breaks?: boolean, throws?: boolean}} work */
  async function hold({ breaks, throws }) {
    await using lock = await client.lock("dispose", LONG);
    const body = JSON.stringify({ lock_id: lock.name });
    if (breaks) await fetch(`${process.env.HOLDFAST_URL}/locks/break`, { method: "POST", body });
    if (throws) throw failure;
  }
  await hold({});
  assert.equal(await client.get("dispose"), null);
  await assert.rejects(hold({ throws: true }), failure);
  assert.equal(await client.get("dispose"), null);
  await assert.rejects(hold({ breaks: true }), LockLostError);
  await assert.rejects(hold({ breaks: true, throws: true }), (error) =>
    error instanceof SuppressedError && error.error instanceof LockLostError && error.suppressed === failure);
});

test("concurrent notes on the largest set apply in order, without a warning", async () => {
  process.on("warning", (warning) => assert.notEqual(warning.name, "MaxListenersExceededWarning"));
  const names = Array.from({ length: 16 }, (_, index) => `set/${index}`);
  const locks = await client.lockAll(names, LONG);
  await Promise.all(["a", "b", "c"].map((note) => locks.setNote(note)));
  for (const name of names) assert.equal((await client.get(name)).note, "c");
  assert.doesNotMatch(inspect(locks), /authorization/);
  await locks.release();
  await assert.rejects(locks.setNote("d"), /has been released/);
});

test("a signal that is first read after the release is aborted", async () => {
  const lock = await client.lock("late-signal", LONG);
  assert.equal(JSON.parse(JSON.stringify(lock)).token, lock.token);
  await lock.release();
  assert.match(lock.signal.reason.message, /has been released/);
  assert.throws(() => lock.check(), (error) => error === lock.signal.reason);
});

test("tasks that share a signal add one listener, and all are cancelled", async () => {
  const lock = await client.lock("one-signal", LONG), stop = new AbortController(), { signal } = stop;
  const tasks = Array.from({ length: 50 }, () => client.lock(lock.name, { wait: Infinity, signal }));
  await client.get(lock.name);
  assert.equal(getEventListeners(signal, "abort").length, 1);
  stop.abort();
  await Promise.all(tasks.map((task) => assert.rejects(task, { name: "AbortError" })));
  assert.equal(getEventListeners(signal, "abort").length, 0);
  await lock.release();
});

test("a client for each job does not open a connection for each job", async (t) => {
  const connect = t.mock.method(net, "connect");
  const url = process.env.HOLDFAST_URL.replace("127.0.0.1", "localhost"); // No connection to this URL exists yet.
  for (let job = 0; job < 30; job++) await new Client(url, { timeout: 60 }).get("jobs");
  assert.ok(connect.mock.callCount() > 0 && connect.mock.callCount() < 10);
});

test("a slow address can still connect after the next one has been tried", async (t) => {
  const { port } = new URL(process.env.HOLDFAST_URL), sockets = [];
  const addresses = ["127.0.0.1", "127.0.0.2"].map((address) => ({ address, family: 4 }));
  t.mock.method(dns, "lookup", (host, options, done) => done(null, addresses));
  // The first socket connects when the second attempt starts, and the second never does.
  t.mock.method(net, "connect", () => {
    if (sockets.length % 2 && !sockets.at(-1).destroyed) sockets.at(-1).connect(port, "127.0.0.1");
    sockets.push(new net.Socket());
    return sockets.at(-1);
  });
  assert.equal(await new Client(`http://127.0.0.2:${port}`, { timeout: 60 }).get("slow"), null);
  assert.ok(sockets[1].destroyed);
});

test("a signal interrupts a watch that waits for a change", async () => {
  const stop = new AbortController(), watch = client.watch("abort", { signal: stop.signal });
  await nextCurrent(watch);
  const pending = watch.next();
  stop.abort();
  await assert.rejects(pending, { name: "AbortError" });
});

test("release() releases the lock and warns if it receives an unknown argument", async (t) => {
  const warn = t.mock.method(process, "emitWarning", () => {});
  for (const argument of [true, { rows: 1 }]) {
    const lock = await client.lock("bound-release", LONG);
    t.after(() => lock.release()); // After a failure, a held lock would keep this process alive.
    await lock.release(argument);
    assert.equal(await client.get("bound-release"), null);
  }
  assert.equal(warn.mock.callCount(), 2);
});

test("renewals survive errors of the clock, a lookup, a connection and the token function", async (t) => {
  const errors = [];
  const token = () => {
    if (errors.length) throw errors.pop();
    return "unused";
  };
  const failOnce = (object, method) => t.mock.method(object, method, () => {
    throw new RangeError("out of memory");
  }, { times: 1 });
  const own = new Client(process.env.HOLDFAST_URL.replace("127.0.0.1", "localhost"), { token, timeout: 60 });
  const lock = await own.lock("errors", { ttl: 12 });
  errors.push(Object.create(null));
  own._gateways.authorization = ""; // The gateway has rejected the token.
  for (const pool of own._gateways.pools.values()) pool.closeIdle();
  const steps = [[os, "uptime"], [lock, "_remaining"], [lock, "_schedule"], [dns, "lookup"], [net, "connect"]];
  const mocks = steps.map((step) => failOnce(...step));
  await sleep(12000);
  assert.deepEqual([errors.length, ...mocks.map(({ mock }) => mock.callCount())], [0, 1, 1, 1, 1, 1]);
  await lock.release();
});

test("unpaired surrogates have distinct keys", () => {
  assert.deepEqual(["\ud800", "\udfff"].map(key), ["%ED%A0%80", "%ED%BF%BF"]);
});

test("a watch is not current after a suspend, and then recovers", async () => {
  const watch = client.watch("suspend", { prefix: true }), { uptime } = os;
  await nextCurrent(watch);
  os.uptime = () => uptime() + 60;
  const { value } = await watch.next();
  assert.ok(!value.current && value.error instanceof UnavailableError);
  await nextCurrent(watch);
  await watch.return(); // The process would not exit if the watch continued.
});
