/** The hash of `fractional-v3`: MurmurHash3 (x86, 32 bits, seed 0) of a text in CBOR. */
'use strict';

const HEAD_BYTES_MAX = 5;
const REUSED = Buffer.alloc(1_024);

/** @param {string} text */
function hashText(text) {
  const size = Buffer.byteLength(text);
  const bytes = size + HEAD_BYTES_MAX <= REUSED.length ? REUSED : Buffer.alloc(size + HEAD_BYTES_MAX);
  // The head of a text (RFC 8949, section 3).
  const width = size < 24 ? 0 : size < 0x100 ? 1 : size < 0x10000 ? 2 : 4;
  bytes[0] = width === 0 ? 0x60 + size : 0x78 + (width >> 1);
  if (width > 0) bytes.writeUIntBE(size, 1, width);
  bytes.write(text, 1 + width);
  return murmur3(bytes, 1 + width + size);
}

/**
 * @param {Buffer} bytes
 * @param {number} length
 */
function murmur3(bytes, length) {
  const rest = length & 3;
  let state = 0;
  for (let at = 0; at < length - rest; at += 4) {
    state ^= scramble(bytes.readInt32LE(at));
    state = (Math.imul((state << 13) | (state >>> 19), 5) + 0xe6546b64) | 0;
  }
  if (rest > 0) state ^= scramble(bytes.readUIntLE(length - rest, rest));
  state ^= length;
  state = Math.imul(state ^ (state >>> 16), 0x85ebca6b);
  state = Math.imul(state ^ (state >>> 13), 0xc2b2ae35);
  return (state ^ (state >>> 16)) >>> 0;
}

/** @param {number} block */
function scramble(block) {
  const mixed = Math.imul(block, 0xcc9e2d51);
  return Math.imul((mixed << 15) | (mixed >>> 17), 0x1b873593);
}

module.exports = { hashText };
