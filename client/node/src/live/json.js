/** JSON whose numbers are never rounded. */
'use strict';

const { randomUUID } = require('node:crypto');

const INTEGER_KEY = `integer-${randomUUID()}`;
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?/g;

/**
 * Parses JSON. Integers that a number cannot hold become a `bigint` instead of being rounded.
 * @param {string} text
 * @returns {any}
 */
function parseJson(text) {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  let isExact = true;
  const marked = text.replace(TOKEN, (token) => {
    if (!/^-?\d+$/.test(token) || Number.isSafeInteger(Number(token))) return token;
    isExact = false;
    return `{"${INTEGER_KEY}":"${token}"}`;
  });
  if (isExact) return JSON.parse(text);
  return JSON.parse(marked, (_, value) => (value?.[INTEGER_KEY] === undefined ? value : BigInt(value[INTEGER_KEY])));
}

/**
 * The texts of the fields of a JSON object, in which numbers are not rounded.
 * @param {string} text
 * @returns {Record<string, string>}
 */
function fieldTexts(text) {
  /** @type {Record<string, string>} */
  const found = {};
  let at = next(text, text.indexOf('{') + 1);
  while (at < text.length && text[at] !== '}') {
    const nameEnd = valueEnd(text, at);
    const start = next(text, nameEnd);
    const end = valueEnd(text, start);
    found[JSON.parse(text.slice(at, nameEnd))] = text.slice(start, end);
    at = next(text, end);
  }
  return found;
}

/**
 * Skips everything between values.
 * @param {string} text
 * @param {number} at
 */
function next(text, at) {
  while (at < text.length && ' \t\r\n,:'.includes(/** @type {string} */ (text[at]))) at += 1;
  return at;
}

const STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/y;
const SCALAR = /[^,}\]\s]+/y;

/**
 * The end of the value that begins at a position.
 * @param {string} text
 * @param {number} at
 */
function valueEnd(text, at) {
  let depth = 0;
  do {
    const first = text[at];
    if (first === '{' || first === '[') {
      depth += 1;
      at += 1;
    } else if (first === '}' || first === ']') {
      depth -= 1;
      at += 1;
    } else {
      const token = first === '"' ? STRING : SCALAR;
      token.lastIndex = at;
      if (!token.test(text)) throw new SyntaxError('invalid JSON');
      at = token.lastIndex;
    }
    if (depth > 0) at = next(text, at);
  } while (depth > 0);
  return at;
}

module.exports = { fieldTexts, parseJson };
