// Held locks: renewal, loss, notes, hand-over and release.
"use strict";

const { TICK, now } = require("./clock");
const { HoldfastError, LockLostError, checkDuration, checkOptions, messageOf } = require("./errors");
const { CLEANUP, detailOf } = require("./gateways");

/** @typedef {import("./gateways").Gateways} Gateways */
/** @typedef {{lock_id: string, owner_id: string, token: number}} Hold */
/** @typedef {import("./gateways").Fields} Fields */
/**
 * @typedef {object} Grant
 * @property {Hold[]} holds
 * @property {number} ttl
 * @property {number} expiry
 * @property {number} [atMost]
 * @property {number} [atLeast] The period of a job.
 * @property {boolean} [defersResult] runOnce() reports the result, even if the work releases the lock earlier.
 * @property {Lock} [claim] The detached lease of a job's period.
 * @property {string} [adopter] The ID under which this process has adopted the lease.
 * @property {Fields} [openTicket] The ticket of a grant that a poll has delivered.  Unless the release names it, a late
 *   copy of the acquire can take the lock again.
 */
/** @typedef {LockLostError | "released" | "detached"} Outcome */

const RENEWAL = 10; // Longest interval between renewals, which bounds the time to notice a break.
const UNCONFIRMED_NOTE = "the response does not confirm the note: check the gateway's proxy";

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
 * Awaits the release at the end of a block.  Only a loss is an error: after any other failure, the lease expires.
 * @param {Promise<void>} release
 */
async function dispose(release) {
  await release.catch((error) => {
    if (error instanceof LockLostError) throw error;
    process.emitWarning(error);
  });
}

/** One or more locks that are renewed, lost and released together. */
class Lease {
  // These fields are private: logging a lock must not print credentials, and JSON.stringify() fails on a timer.
  #gateways;
  /** @type {Lock | undefined} */
  #claim;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /** @param {Gateways} gateways @param {Grant} grant */
  constructor(gateways, grant) {
    const { holds, ttl, expiry, atMost = Infinity, atLeast, defersResult, adopter, openTicket } = grant;
    this.owner = holds[0].owner_id;
    this.#gateways = gateways;
    this._holds = holds;
    this._label = quote(holds.map((hold) => hold.lock_id));
    this._ttl = ttl;
    this._adopter = adopter;
    this.#claim = grant.claim;
    this._openTicket = openTicket;
    this._mayRelease = true;
    this._releaseFinishesJob = Boolean(atLeast) && !defersResult;
    this._failed = false;
    this._started = now();
    this._atMost = atMost;
    this._periodEnd = atLeast ? this._started + atLeast : -Infinity;
    this._deadlines = holds.map(() => expiry - ttl / 10);
    /** @type {Outcome | undefined} Why the lock is no longer held. */
    this._outcome = undefined;
    /** @type {AbortController | undefined} Created on demand, because a signal and its reason are expensive. */
    this._done = undefined;
    this._released = false;
    this._renewalError = "no response";
    this._denials = holds.map(() => ""); // Why a member's renewal was denied, until one succeeds.
    /** @type {string | undefined} */
    this._note = undefined;
    this._queue = Promise.resolve();
    this._renewAt = Infinity;
    this._schedule();
  }

  get signal() {
    this._done ??= new AbortController();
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
        const reply = await this._renew(failed, index, { note }, end);
        if (!reply.renewed) throw new HoldfastError(`${failed}: ${detailOf(reply)}`, reply.status);
        if (reply.body.note === undefined) throw new HoldfastError(`${failed}: ${UNCONFIRMED_NOTE}`);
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
      await finishAll(this._holds.map((_, i) => this._sendDetach(failed, i, end, ttl))).finally(() => this.check());
      this._released = true;
      this._stop("detached");
    });
  }

  /** @param {string} failed @param {number} index @param {number} end @param {number} ttl */
  async _sendDetach(failed, index, end, ttl) {
    let certain = false;
    this.check();
    try {
      const reply = await this._renew(failed, index, { handover: "detach", adopter: this._adopter }, end, ttl);
      certain = reply.renewed || (reply.status >= 400 && !reply.retried);
      if (!reply.renewed) throw new HoldfastError(`${failed}: ${detailOf(reply)}`, reply.status);
    } finally {
      if (this._adopter && !certain) { // Another process can adopt the lock, and a release would take it away.
        this._mayRelease = false;
        this._lose("a detach got no response, so another process may have adopted it");
      }
    }
  }

  /** @param {{failed?: boolean}} [options] */
  async release(options) {
    // As a bound event handler, this method receives unrelated arguments, such as the name of a signal.
    try {
      if (options && [Boolean, Object].some((type) => options.constructor === type)) checkOptions(options, ["failed"]);
    } catch (error) { // A rejection would leave the lock held and renewed.
      process.emitWarning(new TypeError(`the release of ${this._label} ignores an argument: ${Object(error).message}`));
    }
    if (this._released) return;
    this._failed = Boolean(options?.failed);
    if (this._releaseFinishesJob) return this._finish(false, false);
    const { end, loss } = this._beginRelease(), result = this._failed ? this._result(true) : undefined;
    if (now() < this._periodEnd) this._releaseAfterPeriod();
    else if (this._mayRelease) await this._releaseHolds(end, result).catch((error) => Promise.reject(loss || error));
    if (loss) throw loss;
  }

  /**
   * Reports the end of a job, and otherwise acts like release().
   * @param {boolean} threw @param {boolean} releaseOnFailure
   */
  async _finish(threw, releaseOnFailure) {
    const wasHeld = !this._released, keep = this._periodEnd - now();
    if (this._outcome === "detached") return;
    const { end, loss } = this._beginRelease(), failed = threw || this._failed || Boolean(loss);
    const result = this._result(failed);
    const keeps = keep > 0 && !(failed && releaseOnFailure);
    const error = (wasHeld || keep > 0) &&
      await (keeps ? this._keep(end, result, keep) : this._releaseHolds(end, result)).catch((e) => e);
    if (failed && releaseOnFailure) await this.#claim?._releaseClaim();
    if (wasHeld && (loss || error)) throw loss || error;
  }

  /** Lets another host run the job in the period that this lease claims.  After a failure, no host can. */
  async _releaseClaim() {
    this._beginRelease();
    await this._releaseHolds(now() + CLEANUP).catch(() => {});
  }

  /** @param {boolean} failed */
  _result(failed) {
    return { outcome: failed ? "failed" : "succeeded", run_time: now() - this._started };
  }

  _beginRelease() {
    this._released = true;
    this._remaining(); // A deadline that has just passed is a loss.
    // A broken lock waits for its release, so a loss does not shorten this time.
    const end = Math.max(now() + CLEANUP, Math.min(...this._deadlines, now() + this.#gateways.timeout));
    this._stop("released");
    return { end, loss: this._outcome instanceof LockLostError && this._outcome };
  }

  /** A renewal may have extended the lease beyond the period.  If this release fails, the lease expires. */
  _releaseAfterPeriod() {
    const rest = Math.max(0, this._periodEnd - now());
    if (rest >= this._ttl) return;
    setTimeout(() => this._releaseHolds(now() + CLEANUP).catch(() => {}), Math.ceil(rest * 1000)).unref();
  }

  /**
   * Shortens a finished job's lease to the rest of its period.
   * @param {number} end @param {Fields} result @param {number} keep
   */
  async _keep(end, result, keep) {
    try {
      await this._releaseHolds(end, result, Math.max(0.01, keep));
    } catch (error) {
      this._releaseAfterPeriod();
      throw error;
    }
  }

  /** @param {number} end @param {Fields} [result] @param {number} [keep] */
  _releaseHolds(end, result, keep) {
    // The prefix reports a loss, which the cluster cannot see if its time stood still during an outage.
    const prefix = this._outcome instanceof LockLostError ? "lost-" : "";
    const request_id = prefix + (this._adopter || this.owner).slice(-16);
    return finishAll(this._holds.map(async (hold, index) => {
      const failed = `cannot release "${hold.lock_id}"`;
      const body = { keep, ...hold, ...this._openTicket, request_id, ...result };
      const reply = await this.#gateways.request(failed, "/locks/release", body, end, undefined, { kind: "release" });
      if (reply.body.released === true) return;
      if (reply.body.type !== "urn:holdfast:problem:not-held") {
        throw new HoldfastError(`${failed}: ${detailOf(reply)}`, reply.status);
      }
      // With "lost", no earlier attempt has released the lock.  It may have expired during the retries.
      const confirmed = reply.body.lost === true && now() < this._deadlines[index];
      if (confirmed || !reply.retried) throw new LockLostError(`lost lock "${hold.lock_id}": ${detailOf(reply)}`);
    }));
  }

  [Symbol.asyncDispose]() {
    return dispose(this.release());
  }

  /** Returns the time limit of a renewal that the caller requests.  A failure must leave time for an automatic one. */
  _callEnd() {
    return now() + Math.min(this._remaining() / 2, this.#gateways.timeout);
  }

  /** Returns the time until the deadline, or 0 if the lock is not held.  A passed deadline is final. */
  _remaining() {
    if (this._outcome) return 0;
    const time = now(), first = Math.min(...this._deadlines), left = first - time;
    if (time - this._started >= this._atMost) {
      this._lose(`it was held for longer than atMost (${this._atMost} s)`);
    } else if (left <= 0) {
      const denial = this._denials.find((text, index) => text && this._deadlines[index] === first);
      this._lose(denial || `the lease was not renewed in time: ${this._renewalError}`);
    }
    return this._outcome ? 0 : left;
  }

  /** @param {string} cause */
  _lose(cause) {
    this._stop(new LockLostError(`lost lock ${this._label}: ${cause}`));
  }

  /**
   * Stops the renewals and aborts the signal.  The first outcome is final.
   * @param {Outcome} outcome
   */
  _stop(outcome) {
    const first = (this._outcome ??= outcome);
    clearTimeout(this.#timer);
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
   * @param {string} failed @param {number} index @param {Fields} fields @param {number} end
   */
  async _renew(failed, index, fields, end, ttl = this._ttl) {
    const body = { ...this._holds[index], ttl, ...fields };
    const reply = await this.#gateways.request(failed, "/locks/renew", body, end, this.signal, renewalOptions(ttl));
    this.check();
    if (reply.status === 409) this._stop(new LockLostError(`lost lock "${body.lock_id}": ${detailOf(reply)}`));
    const expiry = reply.body.token === body.token ? expiryOf(reply, "renewed") : undefined;
    if (reply.status === 401 || reply.status === 403) {
      this._denials[index] = `its renewal was denied (HTTP ${reply.status}): ${detailOf(reply)}`;
    } else if (expiry !== undefined) {
      this._denials[index] = "";
    }
    if (expiry !== undefined && !fields.handover) { // An adopter can shorten a detached lease.
      this._deadlines[index] = Math.max(this._deadlines[index], expiry - ttl / 10);
    }
    return { ...reply, renewed: expiry !== undefined };
  }

  /** Sets the time of the next automatic renewal. */
  _schedule() {
    const ttl = this._ttl;
    const due = ttl * 0.9 - ttl / 3; // Time remaining at which a renewal is due.
    this._renewAt = now() + Math.min(RENEWAL, ttl / 3, Math.max(this._remaining() - due, Math.min(ttl / 20, 1)));
    this._tick();
  }

  /** Checks the deadline and starts a renewal that is due.  The timer keeps the process alive. */
  _tick() {
    let pause = TICK;
    try {
      const left = this._remaining(), time = now();
      if (left && time >= this._renewAt) {
        this._serialize(() => this._keepAlive());
        this._renewAt = Infinity;
      }
      pause = Math.min(left, TICK, this._renewAt - time);
    } catch (error) { // The next tick tries again.
      this._renewalError = messageOf(error);
    }
    const previous = this.#timer;
    if (!this._outcome) this.#timer = setTimeout(() => this._tick(), pause * 1000);
    clearTimeout(previous);
  }

  async _keepAlive() {
    try {
      await finishAll(this._holds.map(async (hold, index) => {
        const failed = `cannot renew "${hold.lock_id}"`, end = this._deadlines[index];
        // Repeating the note corrects the effect of a delayed request.
        const reply = await this._renew(failed, index, { note: this._note }, end);
        if (!reply.renewed) throw new Error(detailOf(reply));
      }));
      this._renewalError = "no response";
    } catch (error) {
      // The lease outlives an error such as 401, so the renewals continue.
      this._renewalError = messageOf(error);
    }
    this._renewAt = -Infinity; // If _schedule() throws, the next tick starts a renewal.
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
