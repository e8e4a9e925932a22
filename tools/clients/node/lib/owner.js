// Owner IDs of the form PROGRAM@HOST-PID-RANDOM, from which the CLI and the web UI name a holder.
"use strict";

const { randomUUID } = require("node:crypto");
const { hostname } = require("node:os");
const { basename, isAbsolute } = require("node:path");

/** @param {string} name @param {number} length */
const portable = (name, length) => name.replace(/[^A-Za-z0-9_.-]/gu, "_").slice(0, length) || "_";

// With --eval, argv[1] is an argument instead of the script's absolute path.
const PROGRAM = isAbsolute(process.argv[1] || "") ? basename(process.argv[1]) : "node";
const PROCESS = `${portable(PROGRAM, 20)}@${portable(hostname(), 32)}-${process.pid}`;

/** Returns a unique ID of at most 78 bytes, which is the longest that a gateway stores unchanged. */
function uniqueId() {
  const uuid = randomUUID(); // Unlike randomBytes(), this call is buffered.  Only the middle has fixed bits.
  return `${PROCESS}-${uuid.slice(0, 8)}${uuid.slice(-8)}`;
}

module.exports = { uniqueId };
