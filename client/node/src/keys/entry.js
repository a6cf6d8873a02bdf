/** Keys with their values, and their form in etcd's JSON gateway. */
'use strict';

/** @typedef {string | Uint8Array} Bytes texts are UTF-8 */

/**
 * Keys from `key` up to, but without, `range_end`, both in Base64. Without an end: one key.
 * @typedef {{ key: string, range_end?: string }} Range
 */

/** A key with its value. */
class Entry {
  #key;

  /** @param {Record<string, string | undefined>} fields as a member sends them */
  constructor({ key = '', value = '', mod_revision, create_revision, version, lease }) {
    this.#key = key;
    /** The key as text. */
    this.key = this.keyBytes.toString();
    this.value = Buffer.from(value, 'base64');
    /** The revision of the last change. */
    this.revision = Number(mod_revision ?? 0);
    this.createRevision = Number(create_revision ?? 0);
    /** The number of writes since the key was created. */
    this.version = Number(version ?? 0);
    /** The id of the lease with which the key ends. */
    this.lease = lease === '0' ? undefined : lease;
    Object.freeze(this);
  }

  get keyBytes() {
    return Buffer.from(this.#key, 'base64');
  }

  /** The value as text. */
  text() {
    return this.value.toString();
  }

  /**
   * The value as parsed JSON.
   * @returns {any}
   */
  json() {
    try {
      return JSON.parse(this.text());
    } catch {
      // The original error contains a part of the value.
      throw new SyntaxError(`the value of the key '${this.key}' is not JSON`);
    }
  }
}

/**
 * @param {Bytes} given
 * @param {string} what
 */
function bytesOf(given, what) {
  if (typeof given === 'string') return Buffer.from(given);
  if (ArrayBuffer.isView(given)) return Buffer.from(given.buffer, given.byteOffset, given.byteLength);
  throw new TypeError(`${what} must be a string or bytes, not ${typeof given}`);
}

/** @param {Bytes} key */
function encodeKey(key) {
  const bytes = bytesOf(key, 'a key');
  if (bytes.length === 0) throw new TypeError('a key cannot be empty');
  return bytes.toString('base64');
}

/** @param {Bytes} value */
function encodeValue(value) {
  return bytesOf(value, 'a value').toString('base64');
}

/**
 * The keys that begin with a prefix; all for an empty one.
 * @param {Bytes} prefix
 * @returns {Range}
 */
function rangeOf(prefix) {
  const bytes = bytesOf(prefix, 'a prefix');
  // The key with a single zero is the lowest one. As an end, it means that there is none.
  const zero = Buffer.from([0]);
  const last = bytes.findLastIndex((byte) => byte < 0xff);
  const end = last < 0 ? zero : Buffer.from([...bytes.subarray(0, last), bytes.readUInt8(last) + 1]);
  return { key: (bytes.length > 0 ? bytes : zero).toString('base64'), range_end: end.toString('base64') };
}

/** @param {Bytes} prefix */
function rangeToDelete(prefix) {
  if (prefix?.length === 0) throw new TypeError('the prefix is empty, so all keys would be deleted');
  return rangeOf(prefix);
}

/** @param {{ kvs?: Record<string, string>[] } | undefined} range the answer to a read of one key */
function entryOf(range) {
  const [fields] = range?.kvs ?? [];
  return fields && new Entry(fields);
}

module.exports = { Entry, bytesOf, encodeKey, encodeValue, entryOf, rangeOf, rangeToDelete };
