// Claims one period of a schedule, so that no other host runs the job in it.
//
// The claim is a detached lease whose name has the number of the period.  It outlasts the period, so it also excludes a
// host that resumes from a pause after the job's own lock has expired.
"use strict";

const { LOCK_OPTIONS, acquire } = require("./acquire");
const { LockBusyError, checkOptions } = require("./errors");
const { Lock } = require("./lease");

const EVERY_MAX = 15 * 86400; // A claim lasts two periods, and a lease at most 30 days.

/**
 * Returns the number of the current period.  It starts slightly early, because a timer can fire early.
 * @param {number} every @param {number} offset
 */
const numberOf = (every, offset) => Math.floor((Date.now() / 1000 - offset + Math.min(every / 10, 1)) / every);

/**
 * Claims the current period if `every` is set, and then acquires the job's lock.
 * @param {import("./gateways").Gateways} gateways @param {string} name
 * @param {import("../holdfast").LockOptions & import("../holdfast").PeriodOptions} options
 * @returns {Promise<import("./lease").Grant>}
 */
async function acquireInPeriod(gateways, name, options) {
  checkOptions(options, [...LOCK_OPTIONS, "every", "offset"]);
  const { every, offset = 0, ...rest } = options, failed = `cannot acquire "${name}"`;
  if (every === undefined && offset === 0) return acquire(gateways, { lock_id: name }, rest);
  if (!(typeof every === "number" && every >= 1 && every <= EVERY_MAX && offset >= 0 && offset < every)) {
    throw new RangeError(
      `${failed}: every must be between 1 second and 15 days, and offset at least 0 and less than every`);
  }
  const number = numberOf(every, offset), target = { lock_id: `${name}.period-${number}` };
  const claim = new Lock(gateways, await acquire(gateways, target, { ttl: 2 * every, signal: rest.signal }));
  try {
    if (numberOf(every, offset) !== number) { // After a long pause, an earlier claim may have expired.
      throw new LockBusyError(`${failed}: its period ended during the request`, 409);
    }
    await claim.detach();
    return { ...(await acquire(gateways, { lock_id: name }, rest)), claim };
  } catch (error) {
    await claim._releaseClaim();
    throw error;
  }
}

module.exports = { acquireInPeriod };
