// Client for the API of the gateway that served this page.  The access token or password is kept only in memory.
import { setClock } from "./times.js";

const SILENT_MS = 40000; // An event stream sends a heartbeat every 15 seconds.
const SLOW_MS = 3000;
const base = new URL(".", document.baseURI); // A proxy may add a path prefix.

let token = ""; // Value of the Authorization header, including the scheme.
let onSlow = () => {};

// Set the credentials: an access token, or NAME:PASSWORD.  Tokens never contain a colon.
export function setToken(text) {
  const secret = text.trim().replace(/^Bearer\s+/i, "");
  const base64 = () => btoa(String.fromCharCode(...new TextEncoder().encode(secret)));
  token = secret.includes(":") ? `Basic ${base64()}` : secret && `Bearer ${secret}`;
}

export const hasToken = () => token !== "";

// Call `listener` with true when a response is slow, and with false when it arrives.
export function watchSlowness(listener) {
  onSlow = listener;
}

// An API error.  `type` is the last part of the problem type, "lost" if there was no response, or "cut" if the event
// stream broke.  `blocker` is the lock that blocks a free lock.
export class Problem extends Error {
  constructor(type, status, detail, retryMs, blocker) {
    super(detail);
    Object.assign(this, { type, status, retryMs, blocker });
  }
}

async function problemOf(answer) {
  const document = await answer.json().catch(() => ({}));
  const type =
    String(document.type ?? "")
      .split(":")
      .pop() || (answer.status === 401 ? "unauthorized" : "unexpected");
  const seconds = Number(answer.headers.get("Retry-After"));
  return new Problem(
    type,
    answer.status,
    document.detail ?? `The gateway answered with status ${answer.status}.`,
    seconds > 0 ? seconds * 1000 : undefined,
    document.blocked_by,
  );
}

async function request(path, options = {}) {
  const headers = token ? { Authorization: token, ...options.headers } : { ...options.headers };
  const timer = setTimeout(() => onSlow(true), SLOW_MS),
    sent = token;
  try {
    const answer = await fetch(new URL(path, base), {
      ...options,
      headers,
      cache: "no-store",
      credentials: "omit",
      redirect: "error",
      referrerPolicy: "no-referrer",
    });
    setClock(answer.headers.get("Date"));
    if (answer.status === 401 && sent !== token) throw new Problem("outdated", 0, "There is another token now.");
    if (!answer.ok) throw await problemOf(answer);
    return answer;
  } catch (error) {
    if (error instanceof Problem || error.name === "AbortError") throw error;
    throw new Problem("lost", 0, "The gateway can't be reached.");
  } finally {
    clearTimeout(timer);
    onSlow(false);
  }
}

async function json(path, options) {
  const answer = await request(path, options);
  const timer = setTimeout(() => onSlow(true), SLOW_MS); // The timer also covers reading the body.
  try {
    return await answer.json();
  } catch (error) {
    if (error.name === "AbortError") throw error;
    throw new Problem("lost", 0, "The connection ended within an answer.");
  } finally {
    clearTimeout(timer);
    onSlow(false);
  }
}

const lockPath = (name) =>
  `locks/${name
    .split("/")
    .map(encodeURIComponent)
    .join("/")
    .replace(/\/events$/, "%2Fevents")}`;

export const show = (name, details, signal) => json(`${lockPath(name)}${details ? "?details=true" : ""}`, { signal });

export const page = (prefix, cursor, signal) =>
  json(`locks?${new URLSearchParams({ limit: 1000, ...(prefix && { prefix }), ...(cursor && { cursor }) })}`, {
    signal,
  });

export const breakHold = (name, version, reason) =>
  json("locks/break", {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ lock_id: name, token: version, reason }),
  });

// Yield the events under a prefix as [type, data], and "beat" for heartbeats.  The stream ends when the access token
// expires or the gateway shuts down.
export async function* events(prefix, signal) {
  const silence = new AbortController();
  signal.addEventListener("abort", () => silence.abort(), { once: true });
  const answer = await request(`events${prefix ? `?${new URLSearchParams({ prefix })}` : ""}`, {
    signal: silence.signal,
  });
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let text = "",
    timer = 0;
  try {
    for (;;) {
      timer = setTimeout(() => silence.abort(), SILENT_MS);
      const { done, value } = await reader.read();
      clearTimeout(timer);
      if (done) return;
      const parts = (text + value).split("\n\n");
      text = parts.pop();
      for (const part of parts) {
        const event = part.match(/^event: (.*)\nid: .*\ndata: (.*)$/);
        yield event ? [event[1], JSON.parse(event[2])] : ["beat", null];
      }
    }
  } catch (error) {
    if (signal.aborted) throw error;
    throw new Problem(silence.signal.aborted ? "lost" : "cut", 0, "The connection to the gateway was lost.");
  } finally {
    clearTimeout(timer);
    silence.abort();
  }
}
