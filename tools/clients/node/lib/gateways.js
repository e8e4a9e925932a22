// Retries, failover, credentials and concurrency limits.
"use strict";

const { readFileSync } = require("node:fs");
const { resolve: resolvePath } = require("node:path");
const { onAbort } = require("./abort");
const { now, sleep } = require("./clock");
const { environmentCredentials } = require("./environment");
const { HoldfastError, UnavailableError, checkOptions, messageOf } = require("./errors");
const { Exchange, Pool } = require("./http");
const { Name } = require("./names");
const { Semaphore } = require("./semaphore");

/** @typedef {Record<string, unknown>} Fields */
/** @typedef {import("./http").Reply} Reply */
/**
 * @typedef {object} RequestOptions
 * @property {number} [waitEnd] The time until which the gateway may hold a poll.
 * @property {"acquire" | "confirm" | "release" | "abandon" | "read" | `renew-${"short" | "medium" | "long"}`} [kind]
 *   Each kind has its own concurrency limit, so a burst delays no other kind.
 * @property {number} [attempt] A short initial timeout for each attempt, if a wait lease depends on the request.
 * @property {number} [endMax] While the gateways respond to other requests, the time limit moves up to this time.
 */

const FREE = "urn:holdfast:problem:free";
const CHECK_CA = "check the URL, and caFile or HOLDFAST_CA_FILE";
const UPGRADE = "it may be older than Holdfast 1.0.0: upgrade the gateway";
const ATTEMPT = 5; // Longest time that one gateway may take to respond, in addition to a wait.
const CLEANUP = 1; // Time allowed for releasing a lock that is probably not held.
const CALLS = 32; // Most concurrent requests of one kind.

/**
 * Returns the cause and the remedy of a failure.
 * @param {Reply} reply
 */
function detailOf({ body, status }) {
  const detail = String(body.detail || `unexpected response (HTTP ${status}): check the gateway URL`);
  // The library chooses the fields and routes, so the gateway's own advice to correct them would not help.
  if (status === 400 && /is (not a known field|no member) of this request/.test(detail)) {
    return `the gateway does not support the field "${body.field ?? ""}": ${UPGRADE}`;
  }
  return body.type === "urn:holdfast:problem:method" ? `the gateway does not support this call: ${UPGRADE}` : detail;
}

/** @param {unknown} error */
const isUntrusted = (error) => /CERT|UNABLE_TO_VERIFY/.test(Object(error).code);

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

/** Sends requests to the gateways of one cluster, with retries and failover. */
class Gateways {
  /** @param {readonly string[]} urls @param {import("../holdfast").ClientOptions} options */
  constructor(urls, options) {
    checkOptions(options, ["token", "basicAuth", "caFile", "timeout"]);
    const { caFile = process.env.HOLDFAST_CA_FILE || undefined, timeout = 15 } = options;
    const { token, basicAuth } = options.token !== undefined || options.basicAuth ? options : environmentCredentials();
    if (token !== undefined && basicAuth) throw new TypeError("conflicting credentials: pass token or basicAuth");
    if (!(Number.isFinite(timeout) && timeout > 0)) {
      throw new RangeError(`invalid timeout ${timeout}: expected a positive number of seconds`);
    }
    this.urls = urls.map(parseUrl);
    this.names = this.urls.map((url) => Name.get(new URL(url).hostname));
    this.caFile = typeof caFile === "string" ? resolvePath(caFile) : caFile;
    this.ca = caFile === undefined ? undefined : readFileSync(caFile, "utf8");
    /** @type {Map<string, Pool>} By URL, for the present CAs. */
    this.pools = new Map();
    this.timeout = timeout;
    this.token = token;
    this.authorization = "";
    if (basicAuth) {
      // A value from a secret file often ends with a line break.
      const login = [basicAuth.username, basicAuth.password].map((part) => String(part).replace(/[\r\n]+$/, ""));
      this.authorization = "Basic " + Buffer.from(login.join(":")).toString("base64");
    }
    this.first = 0; // Index of the gateway to try first.
    this.responded = -Infinity; // The time of the latest final response.
    this.latency = 0; // The duration of the latest successful attempt, without its wait.
    /** @type {Map<string, Semaphore>} By kind of request. */
    this.limits = new Map();
    /** @type {Map<number, import("./wait").WaitLease>} The wait leases that have waiters, by TTL. */
    this.waitLeases = new Map();
  }

  /**
   * Sends a request to each gateway in turn, until one gives a final response or the time `end` is reached.
   * @param {string} failed The start of an error message.
   * @param {string} path @param {Fields | null} body @param {number} end @param {AbortSignal} [signal]
   * @param {RequestOptions} options
   */
  async request(failed, path, body, end, signal, options = {}) {
    const { kind, endMax = kind === "abandon" ? Infinity : end } = options;
    if (!kind) return this.retry(failed, path, body, end, signal, options);
    // Many waits can end together.  All leave their queues, unless the gateways stop responding.
    const deadline = () => Math.max(end, Math.min(this.responded + CLEANUP, endMax));
    const limit = this.limits.getOrInsertComputed(kind, () => new Semaphore(CALLS));
    const admitted = await limit.acquire(deadline, signal);
    try {
      return await this.retry(failed, path, body, admitted ? deadline() : -Infinity, signal, options);
    } finally {
      if (admitted) limit.release();
    }
  }

  /**
   * @param {string} failed @param {string} path @param {Fields | null} body @param {number} end
   * @param {AbortSignal | undefined} signal @param {RequestOptions} options
   */
  async retry(failed, path, body, end, signal, options) {
    const { waitEnd = -Infinity } = options;
    let attempt = options.attempt ? Math.max(options.attempt, 2 * this.latency) : ATTEMPT;
    const first = this.first, count = this.urls.length;
    let cause = "timed out", failures = 0, untrusted = 0, refreshed = false, resent = false;
    for (;;) {
      signal?.throwIfAborted();
      const left = end - now();
      if (left <= 0) {
        throw new UnavailableError(`${failed}: no gateway completed the request in time (last error: ${cause})`);
      }
      const index = (first + failures) % count, url = this.urls[index];
      const wait = Math.max(0, waitEnd - now());
      // One unresponsive gateway must leave time for the others.
      const timeout = wait + Math.min(ATTEMPT, attempt, Math.max(0.05, (left - wait) / Math.max(2, count)));
      const ca = this.ca, began = now();
      let pause = 0.05 + Math.random() * 0.2;
      try {
        const reply = await this.send(url, path, wait ? { ...body, wait } : body, timeout, signal);
        resent ||= reply.retried;
        if (!refreshed && this.discardRejectedToken(reply)) {
          refreshed = true;
          continue;
        }
        if (reply.status !== 429 && reply.status < 500) {
          const usable = reply.status === 200 || reply.status === 409 || reply.body.type === FREE;
          this.first = usable ? index : index + 1;
          this.responded = now();
          if (this.responded >= began + wait) this.latency = this.responded - began - wait;
          reply.retried = resent || failures > 0;
          return reply;
        }
        cause = `${url}: ${detailOf(reply)}`;
        pause += reply.retryAfter;
      } catch (error) {
        if (error instanceof HoldfastError) throw new HoldfastError(`${failed}: ${error.message}`, 0, { cause: error });
        cause = `${url}: ${messageOf(error)}`;
        const unverified = isUntrusted(error);
        if (unverified && this.reloadCa() !== ca) continue;
        untrusted = unverified ? untrusted + 1 : 0;
        if (untrusted === count) throw new HoldfastError(`${failed}: ${cause}: ${CHECK_CA}`);
      }
      refreshed = false;
      failures++;
      if (options.attempt && now() - began >= timeout * 0.9) {
        attempt *= 1.5; // The gateway may be slow rather than frozen.
      } else if (failures % count === 0) {
        await sleep(Math.min(pause, options.attempt || pause, Math.max(0.05, (end - now()) / 2)), signal);
      }
    }
  }

  /**
   * Returns true if the request should be retried with a new token.
   * @param {Reply} reply
   */
  discardRejectedToken(reply) {
    if (reply.status !== 401 || typeof this.token !== "function") return false;
    this.authorization = "";
    return true;
  }

  /** Reads caFile again, because the CA may have been rotated.  Returns the CAs to trust. */
  reloadCa() {
    try {
      // An empty string would select the system's CAs.
      if (this.caFile !== undefined) this.ca = readFileSync(this.caFile, "utf8") || this.ca;
    } catch {
      // Keep the previous CAs while the file is being replaced.
    }
    this.pools.clear();
    return this.ca;
  }

  /**
   * Obtains the access token, and returns the Authorization header.
   * @param {string | (() => string | Promise<string>)} source
   */
  async authorize(source) {
    let token;
    try {
      token = (typeof source === "function" ? await source() : source).trim();
    } catch (cause) {
      throw new HoldfastError(`cannot get the access token: ${messageOf(cause)}`, 0, { cause });
    }
    if (!/^[!-~]+$/.test(token)) {
      throw new HoldfastError("invalid access token: expected printable ASCII without spaces");
    }
    return (this.authorization = "Bearer " + token);
  }

  /**
   * Makes one request: a POST, or a GET if `body` is null.  With `stream`, an event stream is returned unread.
   * @param {string} url @param {string} path @param {Fields | null} body @param {number} timeout
   * @param {AbortSignal} [signal] @returns {Promise<Reply>}
   */
  async send(url, path, body, timeout, signal, stream = false) {
    signal?.throwIfAborted();
    const pool = this.pools.getOrInsertComputed(url, () => Pool.get(url, this.ca));
    // A failover during a DNS outage needs every gateway's addresses.  Lookups can queue, so this gateway's is first.
    pool.name.refresh();
    for (const name of this.names) name.refresh();
    const exchange = new Exchange(pool, path, body, stream, now() + timeout);
    if (this.authorization || this.token === undefined) exchange.start(this.authorization);
    else this.authorize(this.token).then((header) => exchange.start(header)).catch((error) => exchange.fail(error));

    const expire = () => exchange.expire();
    const timer = setTimeout(expire, timeout * 1000), unsubscribe = onAbort(signal, expire);
    try {
      const reply = await exchange.reply;
      if (reply.status >= 500 || (path === "/locks/wait" && [404, 405].includes(reply.status))) pool.closeIdle();
      return reply;
    } catch (error) {
      if (!signal?.aborted) pool.closeIdle();
      throw error;
    } finally {
      clearTimeout(timer);
      unsubscribe();
    }
  }
}

exports.CHECK_CA = CHECK_CA;
exports.CLEANUP = CLEANUP;
exports.FREE = FREE;
exports.Gateways = Gateways;
exports.detailOf = detailOf;
exports.isUntrusted = isUntrusted;
