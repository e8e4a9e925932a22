// DNS lookups with a time limit, and the last known addresses of each host name.
//
// The addresses never expire, because a held lock must survive a DNS outage of any length.  A lookup cannot be
// cancelled, and occupies a thread of the pool that the application also needs, so each name has at most one in flight.
"use strict";

const dns = require("node:dns");
const { isIP } = require("node:net");
const { now } = require("./clock");
const { messageOf } = require("./errors");

const PATIENCE = 1; // Age of a lookup at which new connections use the known addresses instead of waiting for it.
const REFRESH = 30; // Interval of the background lookups while a client sends requests.

/** @type {Map<string, Name>} */
const names = new Map();

/**
 * Alternates between IPv4 and IPv6, so that an unreachable family costs only one delay.
 * @param {dns.LookupAddress[]} found
 */
function interleave(found) {
  const first = found.filter(({ family }) => family === found[0].family);
  const second = found.filter(({ family }) => family !== found[0].family);
  return found.flatMap((_, index) => [first[index], second[index]]).filter(Boolean).map(({ address }) => address);
}

/** A host name or an IP address. */
class Name {
  /**
   * All clients of a process share the names.
   * @param {string} hostname As in a URL, where an IPv6 address has brackets.
   */
  static get(hostname) {
    return names.getOrInsertComputed(hostname, () => new Name(hostname.replace(/^\[|\]$/g, "")));
  }

  /** @param {string} host */
  constructor(host) {
    this.host = host;
    this.isAddress = isIP(host) !== 0;
    /** @type {string[]} */
    this.known = [];
    this.started = -Infinity; // The start of the latest lookup.
    this.inFlight = false;
    /** @type {Set<(failure: string) => void>} The callers that wait for the lookup. */
    this.waiting = new Set();
  }

  /** Starts a lookup, unless one is in flight.  For an IP address, it needs neither DNS nor a thread. */
  async lookUp() {
    if (this.inFlight) return;
    this.inFlight = true;
    let failure = "the name has no address";
    try {
      this.started = now();
      /** @type {dns.LookupAddress[]} */
      const found = await new Promise((resolve, reject) => {
        dns.lookup(this.host, { all: true }, (error, addresses) => (error ? reject(error) : resolve(addresses)));
      });
      if (found.length) this.known = interleave(found);
    } catch (error) {
      failure = messageOf(error);
    }
    this.inFlight = false;
    for (const notify of [...this.waiting]) notify(failure);
  }

  refresh() {
    if (!this.isAddress && now() - this.started >= REFRESH) this.lookUp();
  }

  /**
   * Calls `done` with the present addresses, or with the known ones if the lookup fails or is slow.  Without known
   * addresses, the caller must enforce the time limit `end`.  Returns a function that cancels.
   * @param {number} end @param {(error: Error | null, addresses: string[]) => void} done
   */
  resolve(end, done) {
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    let timer;
    const cancel = () => {
      clearTimeout(timer);
      this.waiting.delete(finish);
    };
    /** @param {string} [failure] */
    const finish = (failure) => {
      cancel();
      done(this.known.length ? null : new Error(`DNS lookup of ${this.host} failed: ${failure}`), [...this.known]);
    };
    this.lookUp();
    this.waiting.add(finish);
    if (this.known.length) { // Half of the time remains for the connection and the request.
      timer = setTimeout(finish, Math.max(0, Math.min((end - now()) / 2, this.started + PATIENCE - now())) * 1000);
    }
    return cancel;
  }
}

exports.Name = Name;
