// Watches.  Every state comes from linearizable reads; events only indicate which names to read again.
"use strict";

const { isDeepStrictEqual } = require("node:util");
const { TICK, now, sleep } = require("./clock");
const { HoldfastError, UnavailableError, messageOf } = require("./errors");
const { CHECK_CA, FREE, detailOf, isUntrusted } = require("./gateways");
const { eventsPath, ignoreRefusal, listPath, readNames, readPrefix } = require("./read");

/** @typedef {import("../holdfast").State} State */
/** @typedef {import("./gateways").Reply} Reply */

const CONFIRM = 2; // Interval of the reads that confirm contact with the cluster.
const READ = 3; // Timeout of one read.
const STALE = CONFIRM + READ; // Age at which a state is no longer current.
const SILENCE = 20; // A gateway sends a heartbeat every 15 seconds.
const BATCH = 0.05; // Pause that collects a burst of events into one round of reads.
const BATCH_MAX = 16; // With more changed names, a listing is cheaper.
const UNCONFIRMED = `no contact with the cluster for ${STALE} seconds`;
const IGNORED = ["renewed", "queued", "refused", "delay_over", "cluster"];
const ONE_NAME = ["granted", "converted", "ended", "noted", "written", "removed"];

/** One event stream, and the changes that it has reported since the last round of reads. */
class Stream {
  /** @param {(name: string) => boolean} covers */
  constructor(covers) {
    this.covers = covers;
    this.names = new Set();
    this.everything = false;
    this.started = false; // No event is missed after the first "state" event.
    this.received = now();
    this.closed = new AbortController();
    this.wake = new AbortController();
  }

  /** @param {unknown} [reason] */
  close(reason) {
    this.closed.abort(reason);
    this.wake.abort();
  }

  /** @param {Reply} reply */
  async receive(reply) {
    const { events } = reply, { signal } = this.closed;
    if (!events) throw new HoldfastError(detailOf(reply), reply.status);
    if (signal.aborted) events.destroy();
    signal.addEventListener("abort", () => events.destroy());
    let partial = "", type = "";
    for await (const chunk of events) {
      this.received = now();
      const lines = (partial + chunk).split("\n");
      partial = lines.pop() || "";
      for (const line of lines) {
        if (line.startsWith("event:")) type = line.slice(6).trim();
        if (line.startsWith("data:") && !IGNORED.includes(type)) this.record(type, line.slice(5));
      }
    }
    throw new Error("the gateway closed the event stream");
  }

  /** @param {string} type @param {string} data */
  record(type, data) {
    const name = ONE_NAME.includes(type) && JSON.parse(data).lock_id;
    if (type === "state") this.started = true;
    // A name with "%" may be the escaped form of invalid UTF-8, which only a listing finds.
    if (!name || name.includes("%") || this.names.size >= BATCH_MAX) this.everything = true;
    else if (this.covers(name)) this.names.add(name);
    this.wake.abort();
  }
}

class Watch {
  /** @param {import("./gateways").Gateways} gateways @param {string} name @param {boolean} prefix */
  constructor(gateways, name, prefix) {
    if (typeof name !== "string") throw new TypeError("invalid name or prefix to watch: expected a string");
    this.gateways = gateways;
    this.name = name;
    this.prefix = prefix;
    this.path = prefix ? "/events?prefix=" + encodeURIComponent(name) : eventsPath(name);
    /** @type {State | undefined} */
    this.latest = undefined;
    this.confirmed = 0;
    this.retryAt = 0;
    this.done = new AbortController();
    /** @type {(value?: unknown) => void} */
    this.notify = () => {};
  }

  /** @param {AbortSignal} [signal] @returns {AsyncGenerator<State, void>} */
  async *states(signal) {
    const stop = () => this.stop(signal?.reason);
    signal?.throwIfAborted();
    signal?.addEventListener("abort", stop);
    this.run().catch((error) => this.stop(error));
    try {
      for (let last; ; ) {
        this.done.signal.throwIfAborted();
        if (this.latest?.current && now() - this.confirmed > STALE) this.publishOutage(UNCONFIRMED);
        const state = this.latest;
        if (!state || (last && last.current === state.current && isDeepStrictEqual(last.locks, state.locks))) {
          await new Promise((resolve) => (this.notify = resolve));
        } else {
          last = state;
          yield { ...state, locks: new Map(state.locks) };
        }
      }
    } finally {
      stop();
      signal?.removeEventListener("abort", stop);
    }
  }

  /** @param {unknown} reason */
  stop(reason) {
    this.done.abort(reason);
    this.notify();
  }

  /** @param {State} state */
  publish(state) {
    this.latest = state;
    this.notify();
  }

  /** @param {string} cause */
  publishOutage(cause) {
    const error = new UnavailableError(`cannot watch "${this.name}": ${cause}`);
    this.publish({ current: false, locks: new Map(), error });
  }

  /**
   * Returns whether an error stops the watch.  Before the first state, a status such as 404 indicates a wrong URL.
   * Later, it can come from a proxy that is being reconfigured.
   * @param {number} status
   */
  isFatal(status) {
    return this.latest ? [400, 401, 403].includes(status) : status !== 429 && status < 500;
  }

  /** Follows each gateway in turn, until the watch is stopped or a gateway rejects it. */
  async run() {
    const { urls, first } = this.gateways, { signal } = this.done;
    for (let attempt = 1, backoff = BATCH, untrusted = 0; !signal.aborted; attempt++) {
      const url = urls[(first + attempt - 1) % urls.length], began = now(), { ca } = this.gateways;
      const stream = new Stream((name) => (this.prefix ? name.startsWith(this.name) : name === this.name));
      const close = () => stream.close();
      signal.addEventListener("abort", close);
      await this.follow(url, stream).catch((error) => stream.close(error));
      signal.removeEventListener("abort", close);
      const error = stream.closed.signal.reason;
      if (error instanceof HoldfastError && this.isFatal(error.status)) {
        throw new HoldfastError(`cannot watch "${this.name}": ${error.message}`, error.status);
      }
      if (isUntrusted(error)) {
        if (this.gateways.reloadCa() !== ca && !this.latest) continue;
        if (!this.latest && ++untrusted === urls.length) {
          throw new HoldfastError(`cannot watch "${this.name}": ${url}: ${messageOf(error)}: ${CHECK_CA}`);
        }
      }
      // A new watch tries every gateway before it reports an outage.
      if (this.latest || attempt >= urls.length) this.publishOutage(`${url}: ${messageOf(error)}`);
      if (this.confirmed - began > CONFIRM) backoff = BATCH;
      if (attempt % urls.length === 0) {
        await sleep(Math.max(this.retryAt - now(), 0) + backoff * (1 + Math.random()), signal);
        backoff = Math.min(2 * backoff, 1);
      }
    }
  }

  /**
   * Makes a request, retries it once with a new token if necessary, and throws if it fails.
   * @param {() => Promise<Reply>} send
   */
  async request(send) {
    let reply = await send();
    if (this.gateways.discardRejectedToken(reply)) reply = await send();
    if (reply.status === 200 || reply.body.type === FREE) return reply;
    this.retryAt = now() + reply.retryAfter;
    throw new HoldfastError(detailOf(reply), reply.status);
  }

  /**
   * Publishes the states that one gateway reports.  Throws when they can no longer be trusted.
   * @param {string} url @param {Stream} stream
   */
  async follow(url, stream) {
    const { signal } = stream.closed;
    const checkContact = () => {
      signal.throwIfAborted();
      if (now() - this.confirmed > STALE) throw new Error(UNCONFIRMED);
      if (now() - stream.received > SILENCE) throw new Error(`the event stream was silent for ${SILENCE} seconds`);
    };
    /** @param {string} path */
    const get = async (path) => {
      const reply = await this.request(() => this.gateways.send(url, path, null, READ, signal));
      checkContact();
      this.confirmed = reply.sent;
      return reply;
    };
    this.confirmed = now();
    this.request(() => this.gateways.send(url, this.path, null, STALE, signal, true))
      .then((reply) => stream.receive(reply))
      .catch((error) => stream.close(error));
    for (let locks = new Map(); ; ) {
      checkContact();
      const { everything } = stream, changed = everything || stream.names.size > 0;
      if (!stream.started || (!changed && now() - this.confirmed < CONFIRM)) {
        if (stream.wake.signal.aborted) stream.wake = new AbortController();
        await sleep(TICK, stream.wake.signal);
      } else if (this.prefix && !changed) {
        await get(listPath(this.name, 1));
      } else {
        const names = this.prefix ? [...stream.names] : [this.name];
        stream.names.clear();
        stream.everything = false;
        if (!this.prefix) {
          await readNames(get, names, locks);
        } else if (everything || !(await readNames(get, names, locks).catch(ignoreRefusal))) {
          locks = await readPrefix(get, this.name);
        }
        this.publish({ current: true, locks: new Map(locks), error: null });
        await sleep(BATCH, signal);
      }
    }
  }
}

module.exports = { Watch };
