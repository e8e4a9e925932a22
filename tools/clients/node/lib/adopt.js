// Adoption of a lease that another process has detached.
"use strict";

const { now } = require("./clock");
const {
  HoldfastError, LockBusyError, LockLostError, UnavailableError, checkAtMost, checkDuration, checkOptions,
} = require("./errors");
const { detailOf } = require("./gateways");
const { expiryOf, renewalOptions } = require("./lease");
const { uniqueId } = require("./owner");

const UNCERTAIN_MAX = 1024;

/** @type {Map<string, string>} The IDs of failed adoptions.  Only the same ID can repeat one that took effect. */
const uncertain = new Map();

/**
 * Takes over a hold with a renewal.  A failure releases nothing, so the caller can try again.
 * @param {import("./gateways").Gateways} gateways @param {import("./lease").Hold} hold
 * @param {import("../holdfast").AdoptOptions} options @returns {Promise<import("./lease").Grant>}
 */
async function adopt(gateways, hold, options) {
  checkOptions(options, ["ttl", "atMost", "signal"]);
  const { ttl = 30, atMost, signal } = options, failed = `cannot adopt "${hold.lock_id}"`;
  checkDuration(failed, "ttl", ttl);
  checkAtMost(failed, atMost);
  // A renewal without a token would match any hold of the owner.
  if (!(typeof hold.owner_id === "string" && hold.owner_id && Number.isSafeInteger(hold.token) && hold.token > 0)) {
    throw new TypeError(`${failed}: expected the owner as a non-empty string and the token as a positive integer`);
  }
  const key = `${hold.token} ${hold.lock_id}`;
  const adopter = uncertain.get(key) || uniqueId();
  uncertain.delete(key);
  const body = { ...hold, ttl, handover: "adopt", adopter };
  try {
    for (const end = now() + gateways.timeout; now() < end; ) {
      const reply = await gateways.request(failed, "/locks/renew", body, end, signal, renewalOptions(ttl));
      const Refusal = reply.body.type === "urn:holdfast:problem:held" ? LockBusyError : LockLostError;
      if (reply.status === 409) throw new Refusal(`${failed}: ${detailOf(reply)}`, 409);
      const expiry = reply.body.token === hold.token ? expiryOf(reply, "renewed") : undefined;
      if (expiry === undefined) throw new HoldfastError(`${failed}: ${detailOf(reply)}`, reply.status);
      if (expiry - now() >= ttl / 2) return { holds: [hold], ttl, expiry, atMost, adopter };
    }
    throw new UnavailableError(`${failed}: each renewal arrived with under half of its lease left: use a longer ttl`);
  } catch (error) {
    if (uncertain.size >= UNCERTAIN_MAX) uncertain.clear();
    if (Object(error).status !== 409 && !uncertain.has(key)) uncertain.set(key, adopter);
    throw error;
  }
}

module.exports = { adopt };
