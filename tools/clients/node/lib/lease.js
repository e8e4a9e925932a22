// Held locks: renewal, loss, notes, hand-over and release.
"use strict";

const { TICK, now } = require("./clock");
const { HoldfastError, LockLostError, checkDuration, checkOptions, messageOf } = require("./errors");
const { CLEANUP, detailOf } = require("./gateways");

/** @typedef {import("./gateways").Gateways} Gateways */
/** @typedef {{lock_id: string, owner_id: string, token: number}} Hold */
/** @typedef {{holds: Hold[], ttl: number, expiry: number, atLeast?: number}} Grant */
/** @typedef {LockLostError | "released" | "detached"} Outcome */

const RENEWAL = 10; // Longest interval between renewals, which bounds the time to notice a break.

/** @param {readonly string[]} names */
const quote = (names) => names.map((name) => `"${name}"`).join(", ");

/**
 * Returns the end of the lease, or undefined unless the response is a valid grant or renewal.
 * @param {import("./gateways").Reply} reply @param {string} flag
 */
function expiryOf({ status, body, sent }, flag) {
  const ms = body.expires_from_request_ms;
  return status === 200 && body[flag] === true && typeof ms === "number" ? sent + ms / 1000 : undefined;
}

/**
 * Returns the options of a renewal.  Attempts for long leases can stay at a frozen gateway for longer than a short
 * lease lasts, so they have separate concurrency limits.
 * @param {number} ttl @returns {import("./gateways").RequestOptions}
 */
const renewalOptions = (ttl) => ({ kind: ttl < 4 ? "renew-short" : ttl < 16 ? "renew-medium" : "renew-long" });

/**
 * Waits for all requests to finish, and then throws if any has failed.  A loss takes precedence over other errors.
 * @param {Promise<void>[]} requests
 */
async function finishAll(requests) {
  if (requests.length === 1) return requests[0];
  const errors = (await Promise.allSettled(requests)).flatMap((r) => (r.status === "rejected" ? [r.reason] : []));
  if (errors.length) throw errors.find((error) => error instanceof LockLostError) || errors[0];
}

/**
 * Releases a lock at the end of a block.  Only a loss is an error: after any other failure, the lease expires.
 * @param {{release(): Promise<void>}} lock
 */
async function dispose(lock) {
  await lock.release().catch((error) => {
    if (error instanceof LockLostError) throw error;
    process.emitWarning(error);
  });
}

/** One or more locks that are renewed, lost and released together. */
class Lease {
  /** @param {Gateways} gateways @param {Grant} grant */
  constructor(gateways, { holds, ttl, expiry, atLeast }) {
    this.owner = holds[0].owner_id;
    // These are not enumerable: logging a lock must not print credentials, and JSON.stringify() fails on a timer.
    for (const key of ["_gateways", "_timer"]) Object.defineProperty(this, key, { writable: true });
    this._gateways = gateways;
    this._holds = holds;
    this._label = quote(holds.map((hold) => hold.lock_id));
    this._ttl = ttl;
    // With `atLeast`, the grant covers that whole period.  A lease cannot be shortened, so the renewals within the
    // period use a short TTL: they detect a break, and extend the lease only near the end.
    this._periodEnd = atLeast ? now() + atLeast : -Infinity;
    this._periodTtl = atLeast ? Math.min(ttl, atLeast, Math.max(1, atLeast / 5)) : ttl;
    this._renewedTtl = this._periodTtl; // The TTL of the latest automatic renewal.
    this._deadlines = holds.map(() => expiry - this._renewedTtl / 10);
    /** @type {Outcome | undefined} Why the lock is no longer held. */
    this._outcome = undefined;
    /** @type {AbortController | undefined} Created on demand, because a signal and its reason are expensive. */
    this._done = undefined;
    this._released = false;
    this._renewalError = "no response";
    /** @type {string | undefined} */
    this._note = undefined;
    this._queue = Promise.resolve();
    this._renewAt = Infinity;
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    this._timer = undefined;
    this._schedule();
  }

  get signal() {
    if (!this._done) this._done = new AbortController();
    this._remaining();
    if (this._outcome) this._stop(this._outcome);
    return this._done.signal;
  }

  check() {
    if (!this._remaining()) throw this.signal.reason;
  }

  /** @param {string} note */
  async setNote(note) {
    const failed = `cannot set the note of ${this._label}`;
    if (typeof note !== "string") throw new TypeError(`${failed}: expected a string`);
    await this._serialize(async () => {
      const end = this._callEnd();
      await finishAll(this._holds.map(async (_, index) => {
        const reply = await this._renew(failed, index, note, end);
        if (reply.renewed ? reply.body.note === undefined : detailOf(reply).includes("is not a known field")) {
          throw new HoldfastError(`${failed}: the gateway cannot change notes: upgrade the gateway`);
        }
        if (!reply.renewed) throw new HoldfastError(`${failed}: ${detailOf(reply)}`, reply.status);
      })).finally(() => this.check());
      this._note = note;
    });
  }

  /** @param {{ttl?: number}} options */
  async detach(options = {}) {
    checkOptions(options, ["ttl"]);
    const { ttl = this._ttl } = options, failed = `cannot detach ${this._label}`;
    checkDuration(failed, "ttl", ttl);
    await this._serialize(async () => {
      if (this._outcome === "detached") return;
      const end = this._callEnd();
      await finishAll(this._holds.map(async (_, index) => {
        const reply = await this._renew(failed, index, undefined, end, ttl);
        if (!reply.renewed) throw new HoldfastError(`${failed}: ${detailOf(reply)}`, reply.status);
      })).finally(() => this.check());
      this._released = true;
      this._stop("detached");
    });
  }

  async release() {
    if (this._released) return;
    this._released = true;
    const end = now() + Math.max(CLEANUP, Math.min(this._remaining(), this._gateways.timeout));
    const loss = this._outcome, early = this._periodEnd - now();
    this._stop("released");
    if (early <= 0) {
      await this._releaseHolds(end).catch((error) => Promise.reject(loss || error));
    } else if (early < this._periodTtl) {
      // A renewal may have extended the lease beyond the period.  If this release fails, the lease expires.
      setTimeout(() => this._releaseHolds(now() + CLEANUP).catch(() => {}), Math.ceil(early * 1000)).unref();
    }
    if (loss) throw loss;
  }

  /** @param {number} end */
  _releaseHolds(end) {
    return finishAll(this._holds.map(async (hold) => {
      const failed = `cannot release "${hold.lock_id}"`;
      const reply = await this._gateways.request(failed, "/locks/release", hold, end, undefined, { kind: "release" });
      if (reply.body.released === true) return;
      if (reply.body.type !== "urn:holdfast:problem:not-held") {
        throw new HoldfastError(`${failed}: ${detailOf(reply)}`, reply.status);
      }
      if (!reply.retried) throw new LockLostError(`lost lock "${hold.lock_id}": ${detailOf(reply)}`);
    }));
  }

  [Symbol.asyncDispose]() {
    return dispose(this);
  }

  /** Returns the time limit of a renewal that the caller requests.  A failure must leave time for an automatic one. */
  _callEnd() {
    return now() + Math.min(this._remaining() / 2, this._gateways.timeout);
  }

  _renewalTtl() {
    return now() < this._periodEnd ? this._periodTtl : this._ttl;
  }

  /** Returns the time until the deadline, or 0 if the lock is not held.  A passed deadline is final. */
  _remaining() {
    if (this._outcome) return 0;
    const left = Math.min(...this._deadlines) - now();
    if (left <= 0) {
      const cause = `the lease was not renewed in time: ${this._renewalError}`;
      this._stop(new LockLostError(`lost lock ${this._label}: ${cause}`));
    }
    return Math.max(0, left);
  }

  /**
   * Stops the renewals and aborts the signal.  The first outcome is final.
   * @param {Outcome} outcome
   */
  _stop(outcome) {
    const first = (this._outcome = this._outcome || outcome);
    clearTimeout(this._timer);
    if (!this._done || this._done.signal.aborted) return;
    this._done.abort(typeof first === "string" ? new HoldfastError(`lock ${this._label} has been ${first}`) : first);
  }

  /**
   * Runs renewals one after another, so that an automatic one cannot overwrite a newer note.
   * @param {() => Promise<void>} task
   */
  _serialize(task) {
    const result = this._queue.then(task);
    this._queue = result.catch(() => {});
    return result;
  }

  /**
   * Renews one member, and records its new deadline or its loss.
   * @param {string} failed @param {number} index @param {string | undefined} note @param {number} end
   */
  async _renew(failed, index, note, end, ttl = this._renewalTtl()) {
    const body = { ...this._holds[index], ttl, note };
    const reply = await this._gateways.request(failed, "/locks/renew", body, end, this.signal, renewalOptions(ttl));
    this.check();
    if (reply.status === 409) this._stop(new LockLostError(`lost lock "${body.lock_id}": ${detailOf(reply)}`));
    const expiry = reply.body.token === body.token ? expiryOf(reply, "renewed") : undefined;
    if (expiry !== undefined) this._deadlines[index] = Math.max(this._deadlines[index], expiry - ttl / 10);
    return { ...reply, renewed: expiry !== undefined };
  }

  /** Sets the time of the next automatic renewal. */
  _schedule() {
    const ttl = this._renewedTtl;
    const due = ttl * 0.9 - ttl / 3; // Time remaining at which a renewal is due.
    this._renewAt = now() + Math.min(RENEWAL, this._ttl / 3, Math.max(this._remaining() - due, Math.min(ttl / 20, 1)));
    this._tick();
  }

  /** Checks the deadline and starts a renewal that is due.  The timer keeps the process alive. */
  _tick() {
    clearTimeout(this._timer);
    const left = this._remaining(), time = now();
    if (!left) return;
    if (time >= this._renewAt) {
      this._renewAt = Infinity;
      this._serialize(() => this._keepAlive());
    }
    this._timer = setTimeout(() => this._tick(), Math.min(left, TICK, this._renewAt - time) * 1000);
  }

  async _keepAlive() {
    const ttl = this._renewalTtl();
    try {
      await finishAll(this._holds.map(async (hold, index) => {
        const failed = `cannot renew "${hold.lock_id}"`, end = this._deadlines[index];
        // Repeating the note corrects the effect of a delayed request.  An older gateway rejects the field.
        let reply = await this._renew(failed, index, this._note, end);
        if (reply.status === 400 && this._note !== undefined) reply = await this._renew(failed, index, undefined, end);
        if (!reply.renewed) throw new Error(detailOf(reply));
      }));
      this._renewedTtl = ttl;
      this._renewalError = "no response";
    } catch (error) {
      // The lease outlives an error such as 401, so the renewals continue.
      this._renewalError = messageOf(error);
    }
    this._schedule();
  }
}

class Lock extends Lease {
  /** @param {Gateways} gateways @param {Grant} grant */
  constructor(gateways, grant) {
    super(gateways, grant);
    this.name = grant.holds[0].lock_id;
    this.token = grant.holds[0].token;
  }
}

class LockSet extends Lease {
  /** @param {Gateways} gateways @param {Grant} grant */
  constructor(gateways, grant) {
    super(gateways, grant);
    this.tokens = new Map(grant.holds.map((hold) => [hold.lock_id, hold.token]));
  }
}

module.exports = { Lock, LockSet, dispose, expiryOf, quote, renewalOptions };
