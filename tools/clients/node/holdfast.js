// Client for the HTTP API of the Holdfast lock service.  holdfast.d.ts documents the interface.
"use strict";

const { acquire } = require("./lib/acquire");
const { now } = require("./lib/clock");
const { HoldfastError, LockBusyError, LockLostError, UnavailableError, checkOptions } = require("./lib/errors");
const { Gateways } = require("./lib/gateways");
const { Lock, LockSet, dispose } = require("./lib/lease");
const { readLock } = require("./lib/read");
const { Watch } = require("./lib/watch");

/** @typedef {import("./holdfast").Client} PublicClient */
/** @typedef {import("./holdfast").Lock} PublicLock */
/** @typedef {import("./holdfast").LockOptions} LockOptions */

/** @implements {PublicClient} */
class Client {
  /** @param {string | readonly string[] | undefined} url @param {import("./holdfast").ClientOptions} options */
  constructor(url = process.env.HOLDFAST_URL, options = {}) {
    if (!url || !url.length) throw new TypeError("no gateway URL: pass one as the first argument or set HOLDFAST_URL");
    this._gateways = new Gateways(typeof url === "string" ? url.split(",") : url, options);
    Object.defineProperty(this, "_gateways", { enumerable: false });
  }

  /** @param {string} name @param {LockOptions} options @returns {Promise<PublicLock>} */
  async lock(name, options = {}) {
    return new Lock(this._gateways, await acquire(this._gateways, { lock_id: name }, options));
  }

  /** @param {readonly string[]} names @param {LockOptions} options */
  async lockAll(names, options = {}) {
    if (!Array.isArray(names)) throw new TypeError("invalid lock names: expected an array of strings");
    return new LockSet(this._gateways, await acquire(this._gateways, { lock_ids: [...names] }, options));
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
    await dispose(lock);
    return result;
  }

  /** @param {string} name @param {{signal?: AbortSignal}} options */
  async get(name, options = {}) {
    checkOptions(options, ["signal"]);
    const failed = `cannot read "${name}"`, end = now() + this._gateways.timeout;
    return readLock((path) => this._gateways.request(failed, path, null, end, options.signal, { kind: "read" }), name);
  }

  /** @param {string} name @param {import("./holdfast").WatchOptions} options */
  watch(name, options = {}) {
    checkOptions(options, ["prefix", "signal"]);
    const { prefix = false, signal } = options;
    if (typeof prefix !== "boolean") throw new TypeError('invalid option "prefix": expected true or false');
    return new Watch(this._gateways, name, prefix).states(signal);
  }
}

module.exports = { Client, HoldfastError, LockBusyError, LockLostError, UnavailableError };
