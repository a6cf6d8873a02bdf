/** The bytes of a cache file, which are the same in all clients of Meridian (`docs/formats.md`). */
'use strict';

const { createCipheriv, createDecipheriv, createHash, randomBytes } = require('node:crypto');

const MAGIC = Buffer.from('MERIDIAN');
const [PLAIN, ENCRYPTED, BINARY] = [1, 2, 3];
const HEAD_BYTES = 50;
const SUM_BYTES = 32;

/**
 * The content of a cache file.
 * @typedef {{ text: string, revision: number, readRevision: number, cluster: bigint, binary: string[] }} Entry
 */

/**
 * The bytes that say which document a file has.
 * @param {string[]} parts
 */
function identityOf(parts) {
  const pieces = parts.flatMap((part) => {
    const bytes = Buffer.from(part);
    const length = Buffer.alloc(4);
    length.writeUInt32BE(bytes.length);
    return [length, bytes];
  });
  return Buffer.concat(pieces);
}

/**
 * @param {Entry} entry
 * @param {Buffer} identity
 */
function encode(entry, identity) {
  const body = Buffer.from(entry.text);
  const head = Buffer.alloc(HEAD_BYTES);
  MAGIC.copy(head);
  head.writeUInt16BE(entry.binary.length > 0 ? BINARY : PLAIN, 8);
  head.writeUInt32BE(identity.length, 10);
  head.writeUInt32BE(body.length, 14);
  head.writeBigUInt64BE(entry.cluster, 18);
  head.writeBigInt64BE(BigInt(entry.revision), 26);
  head.writeBigInt64BE(BigInt(entry.readRevision), 34);
  head.writeBigUInt64BE(BigInt(Date.now()), 42);
  const binary = Buffer.from(entry.binary.length > 0 ? JSON.stringify(entry.binary) : '');
  const content = Buffer.concat([head, identity, body, binary]);
  return Buffer.concat([content, sha256(content)]);
}

/**
 * @param {Buffer} file
 * @param {Buffer} identity
 * @returns {Entry}
 */
function decode(file, identity) {
  if (file.length < HEAD_BYTES + SUM_BYTES) throw new Error('the file is truncated');
  const content = file.subarray(0, -SUM_BYTES);
  if (!content.subarray(0, 8).equals(MAGIC)) throw new Error('it is not a cache file of Meridian');
  if (![PLAIN, BINARY].includes(content.readUInt16BE(8)))
    throw new Error('it was written by another version of Meridian');
  if (!sha256(content).equals(file.subarray(-SUM_BYTES))) throw new Error('the file is damaged: wrong checksum');
  const start = HEAD_BYTES + content.readUInt32BE(10);
  const end = start + content.readUInt32BE(14);
  if (!content.subarray(HEAD_BYTES, start).equals(identity))
    throw new Error('it belongs to another tenant, document or instance');
  const binary = content.subarray(end).toString();
  return {
    // Other clients may have kept line feeds between values.
    text: content.subarray(start, end).toString().replaceAll('\n', ''),
    revision: Number(content.readBigInt64BE(26)),
    readRevision: Number(content.readBigInt64BE(34)),
    cluster: content.readBigUInt64BE(18),
    binary: binary ? JSON.parse(binary) : [],
  };
}

/**
 * @param {Buffer} key
 * @param {string} name
 * @param {Buffer} content
 */
function encrypt(key, name, content) {
  const nonce = randomBytes(12);
  const cipher = createCipheriv('aes-256-gcm', key, nonce, { authTagLength: 16 }).setAAD(Buffer.from(name));
  const sealed = [cipher.update(content), cipher.final()];
  return Buffer.concat([MAGIC, Buffer.from([0, ENCRYPTED]), nonce, ...sealed, cipher.getAuthTag()]);
}

/** @param {Buffer} file */
function isEncrypted(file) {
  return file.length > 10 && file.subarray(0, 8).equals(MAGIC) && file.readUInt16BE(8) === ENCRYPTED;
}

/**
 * @param {Buffer | undefined} key
 * @param {string} name
 * @param {Buffer} file
 */
function decrypt(key, name, file) {
  if (!key) throw new Error('the key of the cache is missing');
  const sealed = file.subarray(10);
  try {
    const decipher = createDecipheriv('aes-256-gcm', key, sealed.subarray(0, 12), { authTagLength: 16 });
    decipher.setAAD(Buffer.from(name)).setAuthTag(sealed.subarray(-16));
    return Buffer.concat([decipher.update(sealed.subarray(12, -16)), decipher.final()]);
  } catch {
    throw new Error('the file is damaged, or encrypted with another key');
  }
}

/** @param {Buffer} content */
function sha256(content) {
  return createHash('sha256').update(content).digest();
}

module.exports = { decode, decrypt, encode, encrypt, identityOf, isEncrypted, sha256 };
