// Waiting in a lock's queue without holding a connection.
//
// The cluster keeps a waiter's place for as long as its wait lease is renewed.  The waiters of a client share one wait
// lease per TTL.  One poll loop renews it at any gateway and receives the tickets of the waiters that have left the
// queue.  Such a waiter repeats its acquire, which confirms the grant.  If the poll has delivered the grant itself, the
// waiter can start immediately, and its first renewal is the confirmation.
"use strict";

const { randomUUID } = require("node:crypto");
const { Wakeup, now, sleep } = require("./clock");
const { HoldfastError, messageOf } = require("./errors");
const { detailOf } = require("./gateways");
const { expiryOf } = require("./lease");

/** @typedef {import("./gateways").Gateways} Gateways */
/** @typedef {import("./gateways").Reply} Reply */

const TTL_MAX = 30;
const ABANDONED_MAX = 4096;

/**
 * Returns the poll's grant for `ticket` as the response to an acquire that was sent when the poll was.
 * @param {Reply} poll @param {number} ticket @returns {Reply | undefined}
 */
function grantOf(poll, ticket) {
  if (!poll.grant || poll.grant.ticket !== ticket) return undefined;
  const { token, expires_from_request_ms } = poll.grant;
  const valid = [token, expires_from_request_ms].every((value) => Number.isSafeInteger(value) && Number(value) > 0);
  return valid ? { ...poll, body: { lock_acquired: true, token, expires_from_request_ms } } : undefined;
}

/** A wait lease and its poll loop. */
class WaitLease {
  /** @param {Gateways} gateways @param {number} ttl */
  constructor(gateways, ttl) {
    this.gateways = gateways;
    this.id = randomUUID();
    this.ttl = ttl;
    this.interval = Math.min(ttl / 5, 2);
    this.attempt = Math.max(0.25, this.interval / 2); // Leaves time for several attempts before the lease expires.
    this.lastTicket = 0;
    /** @type {Map<number, Waiter>} */
    this.waiters = new Map();
    /** @type {Map<unknown, Set<Waiter>>} By the generation of the wait lease in which the waiters are queued. */
    this.sleeping = new Map();
    /** @type {Map<number, {ticket: number, release: () => unknown}>} By ticket modulo ABANDONED_MAX. */
    this.abandoned = new Map();
    this.polling = false;
    this.needed = new Wakeup(); // Set when a waiter starts to sleep.
    this.stop = new AbortController();
  }

  /**
   * Resolves when a queued waiter must repeat its acquire, at the time `end`, or when `signal` is aborted.
   * @param {Waiter} waiter @param {unknown} generation @param {number} end @param {AbortSignal} [signal]
   */
  async sleep(waiter, generation, end, signal) {
    const group = this.sleeping.getOrInsertComputed(generation, () => new Set()).add(waiter);
    this.needed.set();
    if (!this.polling) this.poll();
    await waiter.woken.wait(() => end, signal);
    group.delete(waiter);
  }

  /** Polls until the wait lease no longer exists or cannot be renewed, and then wakes all waiters. */
  async poll() {
    const failed = "cannot renew the wait", { gateways, attempt } = this, { signal } = this.stop;
    const missesMax = 3 * gateways.urls.length; // One URL can be a load balancer.
    const body = { wait_id: this.id, cursor: 0 };
    let failure;
    this.polling = true;
    try {
      for (let misses = 0; misses < missesMax; ) {
        const waitEnd = misses ? -Infinity : now() + this.interval;
        const reply = await gateways.request(failed, "/locks/wait", body, Infinity, signal, { waitEnd, attempt });
        const { generation, ready, cursor } = reply.body;
        if (reply.status === 401 || reply.status === 403) {
          throw new HoldfastError(`${failed}: ${detailOf(reply)}`, reply.status);
        }
        if (reply.status !== 200 || !Array.isArray(ready)) { // For example, a proxy's error.
          misses++;
          await sleep(this.interval / missesMax, signal);
          continue;
        }
        body.cursor = Number(cursor);
        misses = 0;
        for (const ticket of ready) this.deliver(ticket, reply);
        if (!generation) break;
        this.wakeExcept(generation);
        if (ready.length >= this.waiters.size && [...this.waiters.values()].every((waiter) => waiter.ready)) {
          // The last waiter is about to leave and would cancel the next poll, which closes its connection.
          this.needed = new Wakeup();
          await this.needed.wait(() => reply.sent + 2 * this.interval, signal);
        }
      }
    } catch (error) {
      failure = error;
    }
    this.polling = false;
    this.wakeExcept(null, failure);
  }

  /** @param {number} ticket @param {Reply} poll */
  deliver(ticket, poll) {
    const waiter = this.waiters.get(ticket), entry = this.abandoned.get(ticket % ABANDONED_MAX);
    if (waiter) {
      waiter.ready = true;
      waiter.grant = grantOf(poll, ticket);
      waiter.woken.set();
    } else if (entry && entry.ticket === ticket) {
      this.abandoned.delete(ticket % ABANDONED_MAX);
      entry.release();
    }
  }

  /** @param {unknown} generation @param {unknown} [error] */
  wakeExcept(generation, error) {
    for (const [other, group] of this.sleeping) {
      if (other === generation) continue;
      this.sleeping.delete(other);
      for (const waiter of group) {
        waiter.error = error;
        waiter.woken.set();
      }
    }
  }
}

/** One place in a queue.  The creator must call wait() immediately, and only once. */
class Waiter {
  /** @param {Gateways} gateways @param {number} lockTtl */
  constructor(gateways, lockTtl) {
    const ttl = Math.max(1, Math.min(Math.floor(lockTtl), TTL_MAX));
    this.lease = gateways.waitLeases.getOrInsertComputed(ttl, () => new WaitLease(gateways, ttl));
    this.fields = { wait_id: this.lease.id, ticket: ++this.lease.lastTicket };
    this.ready = false; // A poll has reported the ticket since the latest acquire started.
    this.uncertain = true; // The cluster may still have this waiter, or a grant for it.
    /** @type {Reply | undefined} From the poll that has reported the ticket. */
    this.grant = undefined;
    this.woken = new Wakeup();
    /** @type {unknown} */
    this.error = undefined;
  }

  /**
   * Queues an acquire until `waitEnd`, and returns its final response or the grant from a poll.
   * @param {string} failed @param {string} path @param {import("./gateways").Fields} request
   * @param {number} waitEnd @param {number} end
   * @param {number} validityMin The time that a grant from a poll must have left.  With less, the acquire is repeated.
   * @param {AbortSignal} [signal]
   */
  async wait(failed, path, request, waitEnd, end, validityMin, signal) {
    const { lease, fields } = this, { gateways, attempt } = lease, endMax = waitEnd + gateways.timeout;
    lease.waiters.set(fields.ticket, this);
    try {
      for (let queued = false, retried = false; ; queued = true) {
        // Without wait_ttl, the request leaves the queue.
        const body = { ...request, ...fields, wait_ttl: now() < waitEnd ? lease.ttl : undefined };
        const kind = this.ready ? "confirm" : "acquire";
        this.ready = false;
        this.woken = new Wakeup();
        const reply = await gateways.request(failed, path, body, end, signal, { kind, attempt, endMax });
        retried ||= reply.retried;
        if (reply.status !== 409 || reply.body.queued !== true) {
          this.uncertain = retried || (queued && reply.status !== 200 && reply.status !== 409);
          return reply;
        }
        await lease.sleep(this, String(reply.body.generation), waitEnd, signal);
        const cause = this.error;
        if (cause) throw new HoldfastError(`${failed}: ${messageOf(cause)}`, Object(cause).status, { cause });
        signal?.throwIfAborted();
        // A ticket that was sent twice may have been queued twice, so a poll can deliver a grant that has ended.
        const grant = queued || retried ? undefined : this.grant;
        if (grant && Number(expiryOf(grant, "lock_acquired")) - now() >= validityMin) return grant;
      }
    } finally {
      lease.waiters.delete(fields.ticket);
      if (!lease.waiters.size) {
        gateways.waitLeases.delete(lease.ttl);
        lease.stop.abort();
      }
    }
  }

  /**
   * Calls `release` if a poll still reports this waiter.  If the request to leave the queue fails or is overtaken, the
   * other waiters keep this one's place alive.
   * @param {() => unknown} release
   */
  abandon(release) {
    const { ticket } = this.fields;
    this.lease.abandoned.set(ticket % ABANDONED_MAX, { ticket, release });
  }
}

exports.WaitLease = WaitLease;
exports.Waiter = Waiter;
