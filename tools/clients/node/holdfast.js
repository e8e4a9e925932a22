// Client for the HTTP API of the Holdfast lock service.  holdfast.d.ts documents the interface.
"use strict";

const { randomUUID } = require("node:crypto");
const { readFileSync } = require("node:fs");
const http = require("node:http");
const https = require("node:https");
const os = require("node:os");
const { resolve: resolvePath } = require("node:path");

/** @typedef {import("./holdfast").Client} PublicClient */
/** @typedef {import("./holdfast").Lock} PublicLock */
/** @typedef {import("./holdfast").LockOptions} LockOptions */
/** @typedef {{lock_id: string, owner_id: string, [field: string]: unknown}} Fields */
/** @typedef {{status: number, body: Record<string, unknown>, retryAfter: number, sent: number}} Reply */

// All times are in seconds.
const ATTEMPT = 5; // Longest time that one gateway may take to respond, in addition to a wait.
const PROBE = 2; // Interval and timeout of the readiness probes during a wait.
const CLEANUP = 1; // Time allowed for releasing a lock that is probably not held.
const RENEWAL = 10; // Longest interval between renewals, which bounds the time to notice a break.
const TICK = 0.25; // Timers stop during suspend, so the deadline is checked at least this often.

class HoldfastError extends Error {
  /** @param {string} message @param {number} status @param {ErrorOptions} [options] */
  constructor(message, status = 0, options) {
    super(message, options);
    this.name = this.constructor.name;
    this.status = status;
  }
}
class LockBusyError extends HoldfastError {}
class LockLostError extends HoldfastError {}
class UnavailableError extends HoldfastError {}

let clockOffset = -Infinity;

/** Reads a monotonic clock.  The uptime is coarse, but supplies the time spent in suspend. */
function now() {
  const uptime = os.uptime();
  const monotonic = performance.now() / 1000;
  clockOffset = Math.max(clockOffset, uptime - monotonic);
  return monotonic + clockOffset;
}

/**
 * Resolves after a delay, or as soon as `signal` is aborted.
 * @param {number} seconds @param {AbortSignal} [signal] @returns {Promise<void>}
 */
function sleep(seconds, signal) {
  return new Promise((resolve) => {
    const finish = () => {
      clearTimeout(timer);
      if (signal) signal.removeEventListener("abort", finish);
      resolve();
    };
    const timer = setTimeout(finish, signal && signal.aborted ? 0 : Math.max(0, seconds * 1000));
    if (signal) signal.addEventListener("abort", finish);
  });
}

/** @param {unknown} error */
const messageOf = (error) => (error instanceof Error && error.message) || String(Object(error).code || error);

/** @param {Reply} reply */
const detailOf = ({ body, status }) =>
  String(body.detail || `unexpected response (HTTP ${status}): check the gateway URL`);

/**
 * Returns the end of the lease, or undefined unless the response is a valid grant or renewal.
 * @param {Reply} reply @param {string} flag
 */
function expiryOf({ status, body, sent }, flag) {
  const ms = body.expires_from_request_ms;
  const valid = status === 200 && body[flag] === true && Number.isSafeInteger(body.token);
  return valid && typeof ms === "number" ? sent + ms / 1000 : undefined;
}

/** @param {string} text */
function parseUrl(text) {
  if (text.includes("@")) {
    throw new TypeError("invalid gateway URL: pass credentials as token or basicAuth, not in the URL");
  }
  if (!/^https?:\/\/[^\s/?#][^\s?#]*$/i.test(text.trim())) {
    throw new TypeError(`invalid gateway URL "${text}": expected http://HOST:PORT or https://HOST:PORT`);
  }
  return new URL(text.trim()).href.replace(/\/+$/, "");
}

/**
 * Rejects misspelled options, which would otherwise be ignored.
 * @param {object} rest
 */
function rejectUnknown(rest) {
  const [name] = Object.keys(rest);
  if (name) throw new TypeError(`unknown option "${name}": see holdfast.d.ts for the options`);
}

/** Sends requests to the gateways of one cluster, with retries and failover. */
class Gateways {
  /** @param {readonly string[]} urls @param {import("./holdfast").ClientOptions} options */
  constructor(urls, { token, basicAuth, caFile, timeout = 15, ...rest }) {
    rejectUnknown(rest);
    if (token !== undefined && basicAuth) throw new TypeError("conflicting credentials: pass token or basicAuth");
    if (!(Number.isFinite(timeout) && timeout > 0)) {
      throw new RangeError(`invalid timeout ${timeout}: expected a positive number of seconds`);
    }
    this.urls = urls.map(parseUrl);
    this.caFile = typeof caFile === "string" ? resolvePath(caFile) : caFile;
    this.ca = caFile === undefined ? undefined : readFileSync(caFile, "utf8");
    this.timeout = timeout;
    this.token = token;
    this.authorization = "";
    if (basicAuth) {
      this.authorization = "Basic " + Buffer.from(`${basicAuth.username}:${basicAuth.password}`).toString("base64");
    }
    this.first = 0; // Index of the gateway to try first.
    this.waitMax = 3600; // Longest wait of one request; lowered if a gateway's --wait-max is smaller.
  }

  /**
   * Sends a request to each gateway in turn, until one gives a final response or the time `end` is reached.
   * `retried` in the result means that an earlier attempt may have taken effect.
   * @param {string} operation @param {Fields} body @param {number} end @param {AbortSignal} [signal]
   */
  async post(operation, body, end, signal, waitEnd = -Infinity) {
    const failed = `cannot ${operation} "${body.lock_id}"`;
    const first = this.first, count = this.urls.length;
    let cause = "timed out", failures = 0, untrusted = 0, refreshed = false;
    for (;;) {
      if (signal) signal.throwIfAborted();
      const left = end - now();
      if (left <= 0) {
        throw new UnavailableError(`${failed}: no gateway completed the request in time (last error: ${cause})`);
      }
      const index = (first + failures) % count, url = this.urls[index];
      const wait = Math.max(0, Math.min(waitEnd - now(), this.waitMax));
      // One unresponsive gateway must leave time for the others.
      const timeout = wait + Math.min(ATTEMPT, Math.max(0.05, (left - wait) / Math.max(2, count)));
      const ca = this.ca;
      let pause = 0.05 + Math.random() * 0.2;
      try {
        const reply = await this.send(url, "/locks/" + operation, wait ? { ...body, wait } : body, timeout, signal);
        if (reply.status === 401 && typeof this.token === "function" && !refreshed) {
          this.authorization = "";
          refreshed = true;
          continue;
        }
        if (reply.status === 400 && reply.body.field === "wait" && wait > 0.1) {
          this.waitMax = wait / 2;
          continue;
        }
        if (reply.status !== 429 && reply.status < 500) {
          this.first = reply.status === 200 || reply.status === 409 ? index : index + 1;
          return { ...reply, retried: failures > 0 };
        }
        cause = `${url}: ${detailOf(reply)}`;
        pause += reply.retryAfter;
      } catch (error) {
        if (error instanceof HoldfastError) throw new HoldfastError(`${failed}: ${error.message}`, 0, { cause: error });
        cause = `${url}: ${messageOf(error)}`;
        const unverified = /CERT|UNABLE_TO_VERIFY/.test(Object(error).code);
        if (unverified && this.reloadCa() !== ca) continue;
        untrusted = unverified ? untrusted + 1 : 0;
        if (untrusted === count) throw new HoldfastError(`${failed}: ${cause}: check the URL and caFile`);
      }
      refreshed = false;
      if (++failures % count === 0) await sleep(Math.min(pause, Math.max(0.05, (end - now()) / 2)), signal);
    }
  }

  /** Reads caFile again, because the CA may have been rotated.  Returns the CAs to trust. */
  reloadCa() {
    try {
      // An empty string would select the system's CAs.
      if (this.caFile !== undefined) this.ca = readFileSync(this.caFile, "utf8") || this.ca;
    } catch {
      // Keep the previous CAs while the file is being replaced.
    }
    return this.ca;
  }

  /** @returns {Promise<Record<string, string>>} */
  async credentials() {
    if (!this.authorization && this.token !== undefined) {
      let token;
      try {
        token = (typeof this.token === "function" ? await this.token() : this.token).trim();
      } catch (cause) {
        throw new HoldfastError(`cannot get the access token: ${messageOf(cause)}`, 0, { cause });
      }
      if (!/^[!-~]+$/.test(token)) {
        throw new HoldfastError("invalid access token: expected printable ASCII without spaces");
      }
      this.authorization = "Bearer " + token;
    }
    return this.authorization ? { Authorization: this.authorization } : {};
  }

  /**
   * Makes one request.
   * @param {string} url @param {string} path @param {Fields | null} body @param {number} timeout
   * @param {AbortSignal} [signal] @returns {Promise<Reply>}
   */
  async send(url, path, body, timeout, signal) {
    const attempt = new AbortController();
    const abort = () => attempt.abort();
    if (signal) signal.addEventListener("abort", abort);
    const limits = [sleep(timeout, attempt.signal)];
    if (body && body.wait) limits.push(this.probe(url, attempt.signal));
    try {
      const reply = await Promise.race([this.exchange(url + path, body, attempt.signal), ...limits]);
      if (!reply) throw new Error("timed out");
      return reply;
    } finally {
      abort(); // Disconnecting leaves the queue.
      if (signal) signal.removeEventListener("abort", abort);
    }
  }

  /**
   * Resolves when the gateway has failed two readiness probes in a row.  A waiting request is silent, and probing
   * detects a frozen gateway without leaving the queue.
   * @param {string} url @param {AbortSignal} signal
   */
  async probe(url, signal) {
    for (let missed = 0; missed < 2; ) {
      await sleep(PROBE, signal);
      if (signal.aborted) return;
      const ready = await this.send(url, "/readyz", null, PROBE, signal).then((r) => r.status < 500, () => false);
      missed = ready ? 0 : missed + 1;
    }
  }

  /** @param {string} url @param {Fields | null} body @param {AbortSignal} signal @returns {Promise<Reply>} */
  async exchange(url, body, signal) {
    const headers = body ? { "Content-Type": "application/json", ...(await this.credentials()) } : {};
    signal.throwIfAborted();
    const sent = now();
    /** @type {import("node:http").IncomingMessage} */
    const response = await new Promise((resolve, reject) => {
      // Without autoSelectFamily, Node.js 18 tries only the first address of a name such as localhost.
      const method = body ? "POST" : "GET";
      const options = { method, headers, signal, agent: false, autoSelectFamily: true, ca: this.ca };
      const request = (url.startsWith("https:") ? https : http).request(url, options, resolve);
      request.on("error", reject).end(body ? JSON.stringify(body) : undefined);
    });
    let text = "", parsed;
    for await (const chunk of response.setEncoding("utf8")) text += chunk;
    try {
      parsed = JSON.parse(text);
    } catch (_) {
      // A proxy's error page is not JSON.
    }
    const retryAfter = Math.max(0, Number(response.headers["retry-after"]) || 0);
    return { status: response.statusCode || 0, body: Object(parsed), retryAfter, sent };
  }
}

/** @implements {PublicLock} */
class Lock {
  /** @param {Gateways} gateways @param {Fields} hold @param {number} token @param {number} ttl @param {number} end */
  constructor(gateways, hold, token, ttl, end) {
    this.name = hold.lock_id;
    this.owner = hold.owner_id;
    this.token = token;
    this._gateways = gateways;
    Object.defineProperty(this, "_gateways", { enumerable: false }); // Logging a lock must not print credentials.
    this._hold = { ...hold, token };
    this._ttl = ttl;
    this._deadline = end - ttl / 10;
    this._done = new AbortController();
    this._released = false;
    this._renewalError = "no response";
    this._watch();
    this._renew();
  }

  get signal() {
    this._remaining();
    return this._done.signal;
  }

  check() {
    this.signal.throwIfAborted();
  }

  async release() {
    if (this._released) return;
    this._released = true;
    const end = now() + Math.max(CLEANUP, Math.min(this._remaining(), this._gateways.timeout));
    const loss = this._done.signal.reason;
    this._done.abort(new HoldfastError(`lock "${this.name}" has been released`));
    const reply = await this._gateways.post("release", this._hold, end).catch((error) => Promise.reject(loss || error));
    if (loss) throw loss;
    if (reply.body.released === true) return;
    if (reply.body.type !== "urn:holdfast:problem:not-held") {
      throw new HoldfastError(`cannot release "${this.name}": ${detailOf(reply)}`, reply.status);
    }
    if (!reply.retried) throw this._loss(detailOf(reply));
  }

  /** @param {string} cause */
  _loss(cause) {
    return new LockLostError(`lost lock "${this.name}": ${cause}`);
  }

  /** Returns the time until the deadline, or 0 if the lock is not held.  A passed deadline is final. */
  _remaining() {
    const left = this._deadline - now();
    if (left <= 0) this._done.abort(this._loss(`the lease was not renewed in time: ${this._renewalError}`));
    return this._done.signal.aborted ? 0 : left;
  }

  async _watch() {
    for (let left; (left = this._remaining()); ) await sleep(Math.min(left, TICK), this._done.signal);
  }

  async _renew() {
    const ttl = this._ttl, { signal } = this._done;
    const due = ttl * 0.9 - ttl / 3; // Time remaining at which a renewal is due.
    while (!signal.aborted) {
      await sleep(Math.min(RENEWAL, Math.max(this._remaining() - due, Math.min(ttl / 20, 1))), signal);
      try {
        const reply = await this._gateways.post("renew", { ...this._hold, ttl }, this._deadline, signal);
        const expiry = expiryOf(reply, "renewed");
        if (!this._remaining()) return;
        if (reply.status === 409) this._done.abort(this._loss(detailOf(reply)));
        // The lease outlives any other error, such as 401, so the loop keeps trying.
        this._renewalError = expiry === undefined ? detailOf(reply) : "no response";
        if (expiry !== undefined) this._deadline = Math.max(this._deadline, expiry - ttl / 10);
      } catch (error) {
        this._renewalError = messageOf(error);
      }
    }
  }
}

/** @implements {PublicClient} */
class Client {
  /** @param {string | readonly string[] | undefined} url @param {import("./holdfast").ClientOptions} options */
  constructor(url = process.env.HOLDFAST_URL, options = {}) {
    if (!url || !url.length) throw new TypeError("no gateway URL: pass one as the first argument or set HOLDFAST_URL");
    this._gateways = new Gateways(typeof url === "string" ? url.split(",") : url, options);
    Object.defineProperty(this, "_gateways", { enumerable: false });
  }

  /** @param {string} name @param {LockOptions} options @returns {Promise<PublicLock>} */
  async lock(name, { ttl = 30, wait = 0, shared = false, limit, note, signal, ...rest } = {}) {
    rejectUnknown(rest);
    const failed = `cannot acquire "${name}"`;
    if (!(Number.isFinite(ttl) && ttl >= 0.1 && typeof wait === "number" && wait >= 0)) {
      throw new RangeError(`${failed}: ttl must be at least 0.1 seconds and wait at least 0`);
    }
    if (signal) signal.throwIfAborted();
    // The owner is never reused, so a delayed request cannot affect a later lock.
    const hold = { lock_id: name, owner_id: `${os.hostname().slice(0, 24)}-${process.pid}-${randomUUID()}` };
    const request = { ...hold, ttl, mode: shared ? "shared" : "exclusive", limit, note };
    const waitEnd = now() + wait, end = waitEnd + this._gateways.timeout;
    try {
      // The first request does not wait, so a lost response is noticed quickly.
      for (let queue = false; now() < end; ) {
        const reply = await this._gateways.post("acquire", request, end, signal, queue ? waitEnd : -Infinity);
        const expiry = expiryOf(reply, "lock_acquired");
        if (expiry !== undefined) {
          if (expiry - now() >= ttl / 2) return new Lock(this._gateways, hold, Number(reply.body.token), ttl, expiry);
          queue = false; // A long wait or a slow response used up the lease.  Acquiring again renews it.
        } else if (reply.status !== 409) {
          throw new HoldfastError(`${failed}: ${detailOf(reply)}`, reply.status);
        } else if (now() >= waitEnd) {
          const cause = reply.body.detail || `held by ${reply.body.owner_id || "another client"}`;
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
        await this._gateways.post("release", hold, now() + CLEANUP).catch(() => {});
      }
      throw error;
    }
  }

  /**
   * @template T
   * @param {string} name @param {LockOptions} options @param {(lock: PublicLock) => T | Promise<T>} work
   * @returns {Promise<T>}
   */
  async withLock(name, options, work) {
    if (typeof work !== "function") throw new TypeError("invalid arguments: expected withLock(name, options, work)");
    const lock = await this.lock(name, options);
    let result;
    try {
      result = await work(lock);
    } catch (error) {
      // Node.js functions reject with an AbortError whose cause is the signal's reason.
      const reason = lock.signal.reason;
      await lock.release().catch(() => {});
      throw reason && Object(error).cause === reason ? reason : error;
    }
    await lock.release().catch((error) => {
      if (error instanceof LockLostError) throw error;
      process.emitWarning(error);
    });
    return result;
  }
}

module.exports = { Client, HoldfastError, LockBusyError, LockLostError, UnavailableError };
