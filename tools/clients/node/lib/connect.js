// Connects to a host name that may have several addresses (RFC 8305).
//
// The autoSelectFamily option of Node.js cancels an attempt when it starts the next, so it cannot reach a working
// address whose round trip takes longer than the delay.
"use strict";

const net = require("node:net");

const DELAY_MS = 250;

/**
 * Calls `done` once, with the first socket that connects or with the last error.  Returns a function that cancels.
 * @param {import("./names").Name} name @param {number} port @param {number} end The time limit of the request.
 * @param {(error: Error | null, socket?: net.Socket) => void} done
 * @returns {(reason: Error) => void}
 */
function connect(name, port, end, done) {
  /** @type {Set<net.Socket>} */
  const pending = new Set();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  let finished = false, cancelLookup = () => {};

  /** @type {typeof done} */
  const finish = (error, winner) => {
    if (finished) return;
    finished = true;
    cancelLookup();
    clearTimeout(timer);
    for (const socket of pending) if (socket !== winner) socket.destroy();
    done(error, winner);
  };

  /** @param {string[]} addresses */
  const tryNext = (addresses) => {
    clearTimeout(timer);
    if (finished) return;
    /** @param {Error} error */
    const fail = (error) => {
      if (addresses.length) tryNext(addresses);
      else if (!pending.size) finish(error);
    };
    try {
      const socket = net.connect({ host: addresses.shift(), port, noDelay: true });
      pending.add(socket);
      socket.on("connect", () => finish(null, socket)).on("error", (error) => {
        pending.delete(socket);
        fail(error);
      });
    } catch (error) { // An exception in a callback would terminate the process.
      return fail(/** @type {Error} */ (error));
    }
    if (addresses.length) timer = setTimeout(() => tryNext(addresses), DELAY_MS);
  };

  cancelLookup = name.resolve(end, (error, addresses) => (error ? finish(error) : tryNext(addresses)));
  return finish;
}

module.exports = { connect };
