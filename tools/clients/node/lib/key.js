// Maps any string to a lock name.
"use strict";

const { hash } = require("node:crypto");

const ESCAPED = /[^A-Za-z0-9_.:-]|^[.-]|\.(?=lo?ck$)/gu;

/** @param {string} character */
function percentEncode(character) {
  const code = Number(character.codePointAt(0)), isSurrogate = code >= 0xd800 && code <= 0xdfff;
  // Buffer.from() would map all unpaired surrogates to the same replacement character.
  const bytes = isSurrogate ? Buffer.of(0xed, 0x80 | ((code >> 6) & 63), 0x80 | (code & 63)) : Buffer.from(character);
  return bytes.toString("hex").toUpperCase().replace(/../g, "%$&");
}

/** @param {string} text */
function key(text) {
  if (typeof text !== "string") throw new TypeError(`cannot make a key of type ${typeof text}: expected a string`);
  const name = text.replace(ESCAPED, percentEncode) || "%";
  return name.length <= 255 ? name : `${name.slice(0, 190)}~${hash("sha256", name)}`;
}

module.exports = { key };
