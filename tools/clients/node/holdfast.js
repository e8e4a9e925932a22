// Client for the HTTP API of the Holdfast lock service.  holdfast.d.ts documents the interface.
"use strict";

const { LOCK_OPTIONS, acquire } = require("./lib/acquire");
const { adopt } = require("./lib/adopt");
const { now } = require("./lib/clock");
const {
  HoldfastError, LockBusyError, LockLostError, UnavailableError, checkDuration, checkOptions,
} = require("./lib/errors");
const { Gateways } = require("./lib/gateways");
const { key } = require("./lib/key");
const { Lock, LockSet, dispose } = require("./lib/lease");
const { acquireInPeriod } = require("./lib/period");
const { detailsOf, readLock } = require("./lib/read");
const { Watch } = require("./lib/watch");

/** @typedef {import("./holdfast").Client} PublicClient */
/** @typedef {import("./holdfast").Lock} PublicLock */
/** @typedef {import("./holdfast").LockOptions} LockOptions */
/** @typedef {import("./holdfast").OnceOptions} OnceOptions */
/** @typedef {import("./holdfast").PeriodOptions} PeriodOptions */

/**
 * Runs `work`, and then releases `lock`.
 * @template T
 * @param {PublicLock} lock @param {(lock: PublicLock) => T | Promise<T>} work
 * @param {(threw: boolean) => Promise<void>} release @returns {Promise<T>}
 */
async function runLocked(lock, work, release) {
  let result;
  try {
    result = await work(lock);
  } catch (error) {
    // Node.js functions reject with an AbortError whose cause is the signal's reason.
    const reason = lock.signal.reason;
    await release(true).catch(() => {});
    throw reason && Object(error).cause === reason ? reason : error;
  }
  await dispose(release(false));
  return result;
}

/** @implements {PublicClient} */
class Client {
  /** @param {string | readonly string[] | undefined} url @param {import("./holdfast").ClientOptions} options */
  constructor(url = process.env.HOLDFAST_URL, options = {}) {
    if (!url?.length) throw new TypeError("no gateway URL: pass one as the first argument or set HOLDFAST_URL");
    this._gateways = new Gateways(typeof url === "string" ? url.split(",") : url, options);
    Object.defineProperty(this, "_gateways", { enumerable: false });
  }

  /** @param {string} name @param {LockOptions & PeriodOptions} options @returns {Promise<PublicLock>} */
  async lock(name, options = {}) {
    return new Lock(this._gateways, await acquireInPeriod(this._gateways, name, options));
  }

  /** @param {readonly string[]} names @param {LockOptions} options */
  async lockAll(names, options = {}) {
    if (!Array.isArray(names)) throw new TypeError("invalid lock names: expected an array of strings");
    return new LockSet(this._gateways, await acquire(this._gateways, { lock_ids: [...names] }, options));
  }

  /**
   * @param {readonly string[]} names @param {LockOptions & {count?: number}} options
   * @returns {Promise<any>} holdfast.d.ts declares the overloads.
   */
  async lockAny(names, options = {}) {
    if (!Array.isArray(names) || !names.length) {
      throw new TypeError("invalid lock names: expected a non-empty array of strings");
    }
    checkOptions(options, [...LOCK_OPTIONS, "count"]);
    const { count = 1, ...rest } = options, Held = options.count === undefined ? Lock : LockSet;
    if (!(Number.isInteger(count) && count >= 1 && count <= names.length)) {
      throw new RangeError(`invalid count ${count}: expected an integer from 1 to the pool's size, ${names.length}`);
    }
    return new Held(this._gateways, await acquire(this._gateways, { lock_ids: [...names], count }, rest));
  }

  /**
   * @template T
   * @param {string} name @param {LockOptions} options @param {(lock: PublicLock) => T | Promise<T>} work
   * @returns {Promise<T>}
   */
  async withLock(name, options, work) {
    if (typeof work !== "function") throw new TypeError("invalid arguments: expected withLock(name, options, work)");
    const lock = await this.lock(name, options), isJob = Boolean(options?.atLeast);
    return runLocked(lock, work, (threw) => lock.release(threw && isJob ? { failed: true } : undefined));
  }

  /** @param {string} name @param {OnceOptions} options @param {(lock: PublicLock) => unknown} work */
  async runOnce(name, options, work) {
    if (typeof work !== "function") throw new TypeError("invalid arguments: expected runOnce(name, options, work)");
    checkOptions(options, ["atLeast", "atMost", "every", "offset", "releaseOnFailure", "ttl", "note", "signal"]);
    const { atLeast, ttl = 30, releaseOnFailure = false, ...rest } = options, failed = `cannot acquire "${name}"`;
    checkDuration(failed, "atLeast", atLeast);
    checkDuration(failed, "ttl", ttl);
    let grant;
    try {
      grant = await acquireInPeriod(this._gateways, name, { ttl, atLeast, ...rest });
    } catch (error) {
      if (error instanceof LockBusyError) return false;
      throw error;
    }
    const lock = new Lock(this._gateways, { ...grant, defersResult: true });
    await runLocked(lock, work, (threw) => lock._finish(threw, releaseOnFailure));
    return true;
  }

  /**
   * @param {string} name @param {string} owner @param {number} token @param {import("./holdfast").AdoptOptions} options
   * @returns {Promise<PublicLock>}
   */
  async adopt(name, owner, token, options = {}) {
    return new Lock(this._gateways, await adopt(this._gateways, { lock_id: name, owner_id: owner, token }, options));
  }

  /** @param {string} name @param {{signal?: AbortSignal}} options */
  async get(name, options = {}) {
    checkOptions(options, ["signal"]);
    const failed = `cannot read "${name}"`, end = now() + this._gateways.timeout;
    return readLock(
      (path) => this._gateways.request(failed, path, null, end, options.signal, { kind: "read" }), name, detailsOf);
  }

  /** @param {string} name @param {import("./holdfast").WatchOptions} options */
  watch(name, options = {}) {
    checkOptions(options, ["prefix", "signal"]);
    const { prefix = false, signal } = options;
    if (typeof prefix !== "boolean") throw new TypeError('invalid option "prefix": expected true or false');
    return new Watch(this._gateways, name, prefix).states(signal);
  }
}

module.exports = { Client, HoldfastError, LockBusyError, LockLostError, UnavailableError, key };
