// fetch() as a browser gives it to a page: with the rules of the Fetch standard for other origins (CORS-preflight
// fetch, CORS check, CORS filtered response), which Node's does not have.  Pages send no credentials.
const SAFE_REQUEST = ["accept", "accept-language", "content-language", "range"];
const SAFE_TYPES = ["application/x-www-form-urlencoded", "multipart/form-data", "text/plain"];
const SAFE_RESPONSE = ["cache-control", "content-language", "content-length", "content-type", "expires",
  "last-modified", "pragma"];

const list = (answer, name) => (answer.headers.get(name) ?? "").split(",").map((x) => x.trim()).filter(Boolean);

function blocked(why) {
  return new TypeError(`Failed to fetch: ${why}`);
}

function checkOrigin(answer, origin, what) {
  const allowed = answer.headers.get("Access-Control-Allow-Origin");
  if (allowed !== "*" && allowed !== origin) throw blocked(`${what} allows the origin ${allowed}`);
  if (allowed !== "*" && !list(answer, "Vary").some((name) => name.toLowerCase() === "origin"))
    throw blocked(`${what} may be cached for another origin: there is no Vary`);
}

const fetch = globalThis.fetch; // A page may replace that.

async function preflight(url, origin, method, unsafe) {
  const headers = { Origin: origin, "Access-Control-Request-Method": method };
  if (unsafe.length > 0) headers["Access-Control-Request-Headers"] = unsafe.join(",");
  const answer = await fetch(url, { method: "OPTIONS", headers });
  checkOrigin(answer, origin, "the preflight");
  if (!answer.ok) throw blocked(`the preflight has status ${answer.status}`);
  const methods = list(answer, "Access-Control-Allow-Methods");
  if (!["GET", "HEAD", "POST"].includes(method) && !methods.includes(method) && !methods.includes("*"))
    throw blocked(`the method ${method}`);
  const names = list(answer, "Access-Control-Allow-Headers").map((name) => name.toLowerCase());
  for (const name of unsafe)
    if (!names.includes(name) && (name === "authorization" || !names.includes("*"))) throw blocked(`the header ${name}`);
}

// A fetch() for pages of this origin.
export function fetchOf(origin) {
  return async (url, { method = "GET", headers = {}, ...options } = {}) => {
    const sent = new Headers(headers);
    const unsafe = [...sent.keys()].filter((name) => !SAFE_REQUEST.includes(name)
      && !(name === "content-type" && SAFE_TYPES.includes(sent.get(name)))).sort();
    if (unsafe.length > 0 || !["GET", "HEAD", "POST"].includes(method)) await preflight(url, origin, method, unsafe);
    sent.set("Origin", origin);
    const answer = await fetch(url, { method, headers: sent, ...options });
    checkOrigin(answer, origin, "the answer");
    const seen = [...SAFE_RESPONSE, ...list(answer, "Access-Control-Expose-Headers").map((name) => name.toLowerCase())];
    const told = [...answer.headers].filter(([name]) => seen.includes(name));
    return new Response(answer.body, { status: answer.status, headers: told });
  };
}
