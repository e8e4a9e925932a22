// HTTP requests on persistent connections.
//
// A request takes an idle connection or opens one, and never waits for another request.  gateways.js bounds the number
// of connections by limiting concurrent requests.
"use strict";

const http = require("node:http");
const https = require("node:https");
const { isIP } = require("node:net");
const tls = require("node:tls");
const { now } = require("./clock");
const { connect } = require("./connect");

/**
 * @typedef {object} Reply
 * @property {number} status
 * @property {Record<string, unknown>} body
 * @property {number} retryAfter
 * @property {number} sent A time before the gateway received the request.
 * @property {boolean} retried An earlier attempt may have taken effect.
 * @property {http.IncomingMessage} [events] An event stream, which the caller must destroy.
 */

const IDLE_MAX = 64;
const IDLE_MS = 30000; // NAT devices and load balancers can silently drop a connection that is idle for longer.

/** @type {Map<string, Pool>} By URL and CAs. */
const pools = new Map();

/** The connections to one URL.  Idle ones do not keep the process alive. */
class Pool {
  /**
   * Clients share pools, so a program that creates a client for each job does not accumulate idle connections.
   * @param {string} url @param {string | undefined} ca
   */
  static get(url, ca) {
    const key = `${url} ${ca}`, pool = pools.get(key) || new Pool(url, ca);
    pools.set(key, pool);
    return pool;
  }

  /** @param {string} url @param {string | undefined} ca */
  constructor(url, ca) {
    const { protocol, hostname, port, pathname } = new URL(url), secure = protocol === "https:";
    const host = hostname.replace(/^\[|\]$/g, ""), servername = isIP(host) ? undefined : host;
    const secureContext = secure && tls.createSecureContext({ ca });
    this.host = host;
    this.port = Number(port || (secure ? 443 : 80));
    this.base = pathname.replace(/\/$/, "");
    this.module = secure ? https : http;
    this.agent = new this.module.Agent({
      keepAlive: true, keepAliveMsecs: IDLE_MS, maxFreeSockets: IDLE_MAX, timeout: IDLE_MS,
    });
    this.agent.createConnection = (/** @type {{exchange: Exchange}} */ { exchange }, done) => {
      exchange.cancelConnect = connect(host, this.port, (error, socket) => {
        done(error, socket && secureContext ? tls.connect({ socket, host, servername, secureContext }) : socket);
      });
    };
  }

  /** Makes the next request open a connection, which a load balancer or DNS can direct to another gateway. */
  closeIdle() {
    for (const socket of Object.values(this.agent.freeSockets).flat()) socket.destroy();
  }
}

/** @param {string} text @returns {Reply["body"]} */
function parseBody(text) {
  try {
    return Object(JSON.parse(text));
  } catch {
    return {}; // A proxy's error page is not JSON.
  }
}

/** One request and its response: a POST, or a GET if `body` is null. */
class Exchange {
  /**
   * @param {Pool} pool @param {string} path @param {Reply["body"] | null} body
   * @param {boolean} stream The caller expects an event stream.
   */
  constructor(pool, path, body, stream) {
    this.pool = pool;
    this.path = pool.base + path;
    this.data = body ? JSON.stringify(body) : undefined;
    this.stream = stream;
    this.finished = false;
    /** @type {http.ClientRequest | undefined} */
    this.request = undefined;
    /** @type {((reason: Error) => void) | undefined} */
    this.cancelConnect = undefined;
    /** @type {Promise<Reply>} */
    this.reply = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
  }

  /**
   * Rejects `reply` and closes the connection, unless the response has arrived.
   * @param {Error} error
   */
  fail(error) {
    if (this.finished) return;
    this.finished = true;
    if (this.request) this.request.destroy();
    if (this.cancelConnect) this.cancelConnect(error);
    this.reject(error);
  }

  /** @param {string} authorization */
  start(authorization, retried = false) {
    if (this.finished) return;
    const { pool, path, data } = this, { host, port, agent } = pool, method = data ? "POST" : "GET", sent = now();
    /** @type {Record<string, string>} */
    const headers = data ? { "Content-Type": "application/json" } : {};
    if (authorization) headers.Authorization = authorization;
    // The pool sets the TLS server name.  An empty one saves the agent from deriving it for each request.
    const options = { host, port, agent, method, path, headers, servername: "", exchange: this };
    const request = (this.request = pool.module.request(options));
    let mayResend = request.reusedSocket && !retried;
    // The peer can close an idle connection at any time.  All requests of the client are safe to repeat.
    const resend = () => {
      request.destroy();
      pool.closeIdle();
      this.start(authorization, true);
    };
    request.on("error", (error) => {
      if (this.finished || this.request !== request) return;
      if (mayResend) resend();
      else this.fail(error);
    });
    request.on("response", (response) => {
      if (mayResend && response.statusCode === 408) return resend();
      mayResend = false;
      const retryAfter = Math.max(0, Number(response.headers["retry-after"]) || 0);
      this.receive(response, { status: response.statusCode || 0, body: {}, retryAfter, sent, retried });
    });
    request.end(data);
  }

  /** @param {http.IncomingMessage} response @param {Reply} reply */
  receive(response, reply) {
    const finish = () => {
      this.finished = true;
      this.resolve(reply);
    };
    response.setEncoding("utf8").on("error", (error) => this.fail(error));
    if (this.stream && reply.status === 200 && /^text\/event-stream/.test(String(response.headers["content-type"]))) {
      reply.events = response;
      return finish();
    }
    let text = "";
    response.on("data", (chunk) => (text += chunk)).on("end", () => {
      reply.body = parseBody(text);
      finish();
    });
  }
}

module.exports = { Exchange, Pool };
