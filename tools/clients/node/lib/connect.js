// Connects to a host name that may have several addresses (RFC 8305).
//
// The autoSelectFamily option of Node.js cancels an attempt when it starts the next, so it cannot reach a working
// address whose round trip takes longer than the delay.
"use strict";

const dns = require("node:dns");
const net = require("node:net");

const DELAY_MS = 250;

/**
 * Alternates between IPv4 and IPv6, so that an unreachable family costs only one delay.
 * @param {dns.LookupAddress[]} found
 */
function interleave(found) {
  const first = found.filter(({ family }) => family === found[0].family);
  const second = found.filter(({ family }) => family !== found[0].family);
  return found.flatMap((_, index) => [first[index], second[index]]).filter(Boolean).map(({ address }) => address);
}

/**
 * Calls `done` once, with the first socket that connects or with the last error.  Returns a function that cancels.
 * @param {string} host @param {number} port @param {(error: Error | null, socket?: net.Socket) => void} done
 * @returns {(reason: Error) => void}
 */
function connect(host, port, done) {
  /** @type {Set<net.Socket>} */
  const pending = new Set();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  let finished = false;

  /** @type {typeof done} */
  const finish = (error, winner) => {
    if (finished) return;
    finished = true;
    clearTimeout(timer);
    for (const socket of pending) if (socket !== winner) socket.destroy();
    done(error, winner);
  };

  /** @param {string[]} addresses */
  const tryNext = (addresses) => {
    clearTimeout(timer);
    if (finished) return;
    const socket = net.connect({ host: addresses.shift(), port, noDelay: true });
    pending.add(socket);
    socket.on("connect", () => finish(null, socket)).on("error", (error) => {
      pending.delete(socket);
      if (addresses.length) tryNext(addresses);
      else if (!pending.size) finish(error);
    });
    if (addresses.length) timer = setTimeout(() => tryNext(addresses), DELAY_MS);
  };

  dns.lookup(host, { all: true }, (error, found) => (error ? finish(error) : tryNext(interleave(found))));
  return finish;
}

module.exports = { connect };
