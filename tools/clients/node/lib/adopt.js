// Adoption of a lease that another process has detached.
"use strict";

const { now } = require("./clock");
const { HoldfastError, LockLostError, UnavailableError, checkDuration, checkOptions } = require("./errors");
const { detailOf } = require("./gateways");
const { expiryOf, renewalOptions } = require("./lease");

/**
 * Verifies a hold by renewing it.  A failure releases nothing, so the caller can try again.
 * @param {import("./gateways").Gateways} gateways @param {import("./lease").Hold} hold
 * @param {import("../holdfast").AdoptOptions} options @returns {Promise<import("./lease").Grant>}
 */
async function adopt(gateways, hold, options) {
  checkOptions(options, ["ttl", "signal"]);
  const { ttl = 30, signal } = options, failed = `cannot adopt "${hold.lock_id}"`;
  checkDuration(failed, "ttl", ttl);
  // A renewal without a token would match any hold of the owner.
  if (!(typeof hold.owner_id === "string" && hold.owner_id && Number.isSafeInteger(hold.token) && hold.token > 0)) {
    throw new TypeError(`${failed}: expected the owner as a non-empty string and the token as a positive integer`);
  }
  for (const end = now() + gateways.timeout; now() < end; ) {
    const reply = await gateways.request(failed, "/locks/renew", { ...hold, ttl }, end, signal, renewalOptions(ttl));
    if (reply.status === 409) throw new LockLostError(`${failed}: ${detailOf(reply)}`, 409);
    const expiry = reply.body.token === hold.token ? expiryOf(reply, "renewed") : undefined;
    if (expiry === undefined) throw new HoldfastError(`${failed}: ${detailOf(reply)}`, reply.status);
    if (expiry - now() >= ttl / 2) return { holds: [hold], ttl, expiry };
  }
  throw new UnavailableError(`${failed}: each renewal arrived with under half of its lease left: use a longer ttl`);
}

module.exports = { adopt };
