// Credentials from environment variables.  HOLDFAST_TOKEN is unrelated: `holdfast run` sets it to a fencing token.
"use strict";

const { readFileSync } = require("node:fs");
const { resolve } = require("node:path");

const VARIABLES = ["HOLDFAST_BASIC_AUTH", "HOLDFAST_ACCESS_TOKEN", "HOLDFAST_ACCESS_TOKEN_FILE"];

/** @returns {Pick<import("../holdfast").ClientOptions, "token" | "basicAuth">} */
function environmentCredentials() {
  const present = VARIABLES.filter((name) => process.env[name]);
  if (present.length > 1) throw new TypeError(`conflicting credentials: set only one of ${present.join(", ")}`);
  const [login, token, file] = VARIABLES.map((name) => process.env[name] || undefined);
  if (login) {
    const colon = login.indexOf(":");
    if (colon < 0) throw new TypeError("invalid HOLDFAST_BASIC_AUTH: expected NAME:PASSWORD");
    return { basicAuth: { username: login.slice(0, colon), password: login.slice(colon + 1) } };
  }
  const path = file && resolve(file);
  return { token: path ? () => readFileSync(path, "utf8") : token };
}

module.exports = { environmentCredentials };
