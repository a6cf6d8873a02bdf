/** Documents that arrive as the difference from the last one (the base). */
'use strict';

const { createHash } = require('node:crypto');

/**
 * @typedef {object} Difference
 * @property {(string | [number, number])[]} pieces new bytes as Base64, or start and length of bytes of the base
 * @property {string} sha256 the first 32 digits of the hash of the result
 */

const DOCUMENT_BYTES_MAX = 128 << 20;

/**
 * Returns the whole text, or nothing if it does not have the announced hash.
 * @param {Difference} difference
 * @param {string} base
 */
function applyDifference({ pieces, sha256 }, base) {
  if (!Array.isArray(pieces)) return undefined;
  const bytes = Buffer.from(base);
  const parts = pieces.map((piece) =>
    Array.isArray(piece) ? bytes.subarray(piece[0], piece[0] + piece[1]) : Buffer.from(String(piece), 'base64'),
  );
  if (parts.reduce((sum, part) => sum + part.length, 0) > DOCUMENT_BYTES_MAX) return undefined;

  const text = Buffer.concat(parts);
  return createHash('sha256').update(text).digest('hex').slice(0, 32) === sha256 ? text.toString() : undefined;
}

module.exports = { applyDifference };
