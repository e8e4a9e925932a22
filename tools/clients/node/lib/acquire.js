// Acquisition of one lock or of a set.
"use strict";

const { randomUUID } = require("node:crypto");
const os = require("node:os");
const { now, sleep } = require("./clock");
const { HoldfastError, LockBusyError, UnavailableError, checkOptions } = require("./errors");
const { detailOf } = require("./gateways");
const { CLEANUP, expiryOf, quote } = require("./lease");

/**
 * @param {import("./gateways").Gateways} gateways @param {{lock_id: string} | {lock_ids: string[]}} target
 * @param {import("../holdfast").LockOptions} options @returns {Promise<import("./lease").Grant>}
 */
async function acquire(gateways, target, options) {
  checkOptions(options, ["ttl", "wait", "shared", "limit", "note", "signal"]);
  const { ttl = 30, wait = 0, shared = false, limit, note, signal } = options;
  const names = "lock_ids" in target ? target.lock_ids : [target.lock_id];
  const path = "lock_ids" in target ? "/locks/acquire-all" : "/locks/acquire";
  const failed = `cannot acquire ${quote(names)}`;
  if (!(Number.isFinite(ttl) && ttl >= 0.1 && typeof wait === "number" && wait >= 0)) {
    throw new RangeError(`${failed}: ttl must be at least 0.1 seconds and wait at least 0`);
  }
  if (signal) signal.throwIfAborted();
  // The owner is never reused, so a delayed request cannot affect a later lock.
  const owner_id = `${os.hostname().slice(0, 24)}-${process.pid}-${randomUUID()}`;
  const request = { ...target, owner_id, ttl, mode: shared ? "shared" : "exclusive", limit, note };
  const waitEnd = now() + wait, end = waitEnd + gateways.timeout;
  try {
    // The first request does not wait, so a lost response is noticed quickly.
    for (let queue = false; now() < end; ) {
      const reply = await gateways.request(failed, path, request, end, signal, queue ? waitEnd : -Infinity);
      const expiry = expiryOf(reply, "lock_acquired");
      const granted = Array.isArray(reply.body.locks) ? reply.body.locks : [reply.body];
      const holds = names.map((lock_id, index) => ({ lock_id, owner_id, token: Object(granted[index]).token }));
      if (expiry !== undefined && holds.every((hold) => Number.isSafeInteger(hold.token))) {
        if (expiry - now() >= ttl / 2) return { holds, ttl, expiry };
        queue = false; // A long wait or a slow response used up the lease.  Acquiring again renews it.
      } else if (reply.status !== 409) {
        throw new HoldfastError(`${failed}: ${detailOf(reply)}`, reply.status);
      } else if (now() >= waitEnd) {
        const member = reply.body.lock_id ? `"${reply.body.lock_id}" is ` : "";
        const cause = reply.body.detail || `${member}held by ${reply.body.owner_id || "another client"}`;
        throw new LockBusyError(`${failed}: ${cause}`, 409);
      } else {
        // Some conflicts, such as a directory of that name, are reported without waiting.
        if (queue) await sleep(Math.min(0.5, waitEnd - now()), signal);
        queue = true;
      }
    }
    throw new UnavailableError(`${failed}: each grant arrived with under half of its lease left: use a longer ttl`);
  } catch (error) {
    if (!(error instanceof HoldfastError && error.status)) {
      // A request without a response may have been granted.
      await Promise.allSettled(
        names.map((lock_id) => gateways.request(failed, "/locks/release", { lock_id, owner_id }, now() + CLEANUP))
      );
    }
    throw error;
  }
}

module.exports = { acquire };
