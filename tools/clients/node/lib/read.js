// Reads the holders of one lock, or of all locks with a prefix.
"use strict";

const { HoldfastError } = require("./errors");
const { FREE, detailOf } = require("./gateways");

/** @typedef {import("../holdfast").LockInfo} LockInfo */
/** @typedef {(path: string) => Promise<import("./gateways").Reply>} Get */

/**
 * Returns the path of a name.  Slashes stay unencoded, because some proxies reject "%2F".
 * @param {string} name
 */
function namePath(name) {
  if (typeof name !== "string" || !name) throw new TypeError("invalid lock name: expected a non-empty string");
  const segments = name.split("/");
  // A proxy would normalize an invalid name such as "a/../b" to the name of another lock.
  const separator = segments.some((segment) => ["", ".", ".."].includes(segment)) ? "%2F" : "/";
  return "/locks/" + segments.map(encodeURIComponent).join(separator);
}

/** @param {string} name */
const eventsPath = (name) => namePath(name) + "/events";

/**
 * Returns the path that reads a lock.  An unencoded "/events" at the end would select the parent's event stream.
 * @param {string} name
 */
const lockPath = (name) => namePath(name).replace(/^(\/locks\/.+)\/events$/, "$1%2Fevents");

/**
 * Rethrows an error unless the gateway refused to read one name.  A mount can create names that only a listing shows.
 * @param {unknown} error
 */
function ignoreRefusal(error) {
  if (!(error instanceof HoldfastError && [400, 403].includes(error.status))) throw error;
  return undefined;
}

/** @param {string} prefix @param {number} limit */
const listPath = (prefix, limit) => `/locks?prefix=${encodeURIComponent(prefix)}&limit=${limit}`;

/**
 * Returns the smallest semaphore limit as a property, or no property if there is no limit.
 * @param {import("./gateways").Fields[]} holds
 */
function limitOf(holds) {
  const limit = holds.reduce((least, hold) => Math.min(least, Number(hold.limit) || Infinity), Infinity);
  return limit < Infinity ? { limit } : {};
}

/**
 * Omits broken holds, which only keep the lock from moving until their holders have stopped.
 * @param {import("./gateways").Fields} lock
 */
const holdsOf = (lock) => (Array.isArray(lock.holds) ? lock.holds : [lock]).filter((hold) => !hold.stopping);

/** @param {import("./gateways").Fields} lock @returns {LockInfo} */
function infoOf(lock) {
  const holds = holdsOf(lock);
  const holders = Object.freeze(holds.map((hold) => Object.freeze({
    owner: hold.owner_id || "", token: hold.version, shared: hold.mode === "shared", note: hold.note,
    ...limitOf([hold]),
  })));
  const { owner, token, note } = holders[0];
  // Successive states of a watch share these objects.
  return Object.freeze({ name: String(lock.lock_id), owner, token, note, ...limitOf([lock, ...holds]), holders });
}

/**
 * Adds the fields that a watch omits, because it does not follow renewals or waiters.
 * @param {import("./gateways").Fields} lock @returns {import("../holdfast").LockDetails}
 */
function detailsOf(lock) {
  const expiry = holdsOf(lock)[0].expires_at, expiresAt = expiry ? new Date(String(expiry)) : null;
  return Object.freeze({ ...infoOf(lock), expiresAt, waiters: Number(lock.waiters) || 0 });
}

/**
 * @template T
 * @param {Get} get @param {string} name @param {(lock: import("./gateways").Fields) => T} parse
 */
async function readLock(get, name, parse) {
  const reply = await get(lockPath(name));
  if (reply.body.type === FREE) return null;
  if (reply.status === 200 && reply.body.version) return holdsOf(reply.body).length ? parse(reply.body) : null;
  throw new HoldfastError(`cannot read "${name}": ${detailOf(reply)}`, reply.status);
}

/**
 * Updates the entries of `names` in `locks`, and returns `locks`.
 * @param {Get} get @param {string[]} names @param {Map<string, LockInfo>} locks
 */
async function readNames(get, names, locks) {
  for (const name of names) {
    const info = await readLock(get, name, infoOf);
    if (info) locks.set(name, info);
    else locks.delete(name);
  }
  return locks;
}

/** @param {Get} get @param {string} prefix @returns {Promise<Map<string, LockInfo>>} */
async function readPrefix(get, prefix) {
  const locks = new Map();
  for (let cursor = ""; ; ) {
    const reply = await get(listPath(prefix, 1000) + cursor);
    if (!Array.isArray(reply.body.locks)) throw new HoldfastError(detailOf(reply), reply.status);
    for (const lock of reply.body.locks) {
      // A listing has only the first holder.  It escapes invalid UTF-8, and a read does not find the escaped name.
      const info = lock.n_holds > 1 && (await readLock(get, lock.lock_id, infoOf).catch(ignoreRefusal));
      if (info || !lock.stopping) locks.set(lock.lock_id, info || infoOf(lock));
    }
    if (!reply.body.cursor) return locks;
    cursor = "&cursor=" + encodeURIComponent(String(reply.body.cursor));
  }
}

module.exports = { detailsOf, eventsPath, ignoreRefusal, listPath, readLock, readNames, readPrefix };
