/** Plain keys: reads, writes, live maps and leases. */
'use strict';

const { checkOptions, checkWhole } = require('../options.js');
const { Entry, encodeKey, encodeValue, rangeOf } = require('./entry.js');
const { call, pages, write } = require('./gateway.js');
const { Lease } = require('./lease.js');
const { LiveKeys } = require('./live-keys.js');
const { Registrar } = require('./registrar.js');
const { Watch } = require('./watch.js');

/** @typedef {import('./entry.js').Bytes} Bytes */
/** @typedef {import('./entry.js').Range} Range */

/**
 * @typedef {object} PutOptions
 * @property {Lease | string} [lease] the key ends with this lease, or the one with this id
 */

/**
 * @typedef {object} WatchOptions
 * @property {import('./live-keys.js').KeysCallback} [onChange] also gets the first content, as a batch with `reset`
 * @property {number} [maxKeys] default 100,000
 * @property {string} [cache] a folder from which the map starts if no member answers; default `MERIDIAN_CACHE`
 */

const KEYS_MAX = 100_000;

/** The keys of a tenant. Each write is applied once, even if it has to be repeated at another member. */
class Keys {
  #session;
  #registrar;

  /**
   * Use `Client.kv`.
   * @param {import('../session.js').Session} session
   */
  constructor(session) {
    this.#session = session;
    this.#registrar = new Registrar(session);
  }

  /**
   * @param {Bytes} key
   * @returns {Promise<Entry | undefined>}
   */
  async get(key) {
    return entryOf((await call(this.#session, 'kv/range', { key: encodeKey(key) })).json);
  }

  /**
   * The keys with a prefix in their order, for `for await`. All pages are read at one revision.
   * @param {Bytes} prefix
   * @param {{ pageSize?: number }} [options] default 1,000
   * @returns {AsyncGenerator<Entry, void, void>}
   */
  async *list(prefix, options = {}) {
    checkOptions('list', options, ['pageSize']);
    if (options.pageSize !== undefined) checkWhole('pageSize', options.pageSize);
    for await (const { kvs } of pages(this.#session, rangeOf(prefix), options.pageSize)) {
      for (const fields of kvs) yield new Entry(fields);
    }
  }

  /**
   * Returns the revision of the write.
   * @param {Bytes} key
   * @param {Bytes} value
   * @param {PutOptions} [options]
   */
  async put(key, value, options = {}) {
    return (await write(this.#session, 'kv/put', putOf('put', key, value, options))).revision;
  }

  /**
   * Writes a key only if its last change has this revision; 0 means that it must not exist. `entry` is the current one
   * in both cases.
   * @param {Bytes} key
   * @param {number} expectedRevision
   * @param {Bytes} value
   * @param {PutOptions} [options]
   * @returns {Promise<{ swapped: boolean, entry: Entry | undefined }>}
   */
  async compareAndSwap(key, expectedRevision, value, options = {}) {
    checkWhole('the expected revision', expectedRevision, 0);
    const put = putOf('compareAndSwap', key, value, options);
    const read = { request_range: { key: put.key } };
    const { revision, json } = await write(this.#session, 'kv/txn', {
      compare: [{ key: put.key, target: 'MOD', result: 'EQUAL', mod_revision: expectedRevision }],
      success: [{ request_put: put }, read],
      failure: [read],
    });
    if (json) return { swapped: Boolean(json.succeeded), entry: entryOf(json.responses?.at(-1)?.response_range) };
    const entry = entryOf((await call(this.#session, 'kv/range', { key: put.key, revision })).json);
    return { swapped: entry?.revision === revision && encodeValue(entry.value) === put.value, entry };
  }

  /**
   * Returns the number of deleted keys: 1 or 0.
   * @param {Bytes} key
   */
  async delete(key) {
    return this.#delete({ key: encodeKey(key) });
  }

  /**
   * Returns the number of deleted keys. The prefix cannot be empty.
   * @param {Bytes} prefix
   */
  async deletePrefix(prefix) {
    if (prefix?.length === 0) throw new TypeError('the prefix is empty, so all keys would be deleted');
    return this.#delete(rangeOf(prefix));
  }

  /**
   * Opens a live map with one key, which need not exist.
   * @param {Bytes} key
   * @param {WatchOptions} [options]
   */
  async watch(key, options = {}) {
    return this.#watch({ key: encodeKey(key) }, options);
  }

  /**
   * Opens a live map of all keys with a prefix.
   * @param {Bytes} prefix
   * @param {WatchOptions} [options]
   */
  async watchPrefix(prefix, options = {}) {
    return this.#watch(rangeOf(prefix), options);
  }

  /**
   * Takes a lease that renews itself until it is closed or lost.
   * @param {number} ttl how long it lasts without a renewal, in seconds
   */
  async lease(ttl) {
    checkWhole('ttl (in seconds)', ttl);
    return Lease.grant(this.#session, ttl);
  }

  /**
   * Keeps a key present while the program runs, unless another process has it. Registering it again replaces the value.
   * The promise is resolved after the first attempt, within three seconds, also if no member answers.
   * @param {Bytes} key
   * @param {Bytes} value
   * @param {number} ttl how long the key outlasts a crash of the program, in seconds
   */
  async register(key, value, ttl) {
    checkWhole('ttl (in seconds)', ttl);
    return this.#registrar.add(encodeKey(key), { value: encodeValue(value), ttl });
  }

  /**
   * @param {Range} range
   * @returns {Promise<number>}
   */
  async #delete(range) {
    const { revision, json } = await write(this.#session, 'kv/deleterange', range);
    if (json) return Number(json.deleted ?? 0);
    const before = await call(this.#session, 'kv/range', { ...range, revision: revision - 1, count_only: true });
    return Number(before.json.count ?? 0);
  }

  /**
   * @param {Range} range
   * @param {WatchOptions} options
   */
  async #watch(range, options) {
    checkOptions('watch', options, ['onChange', 'maxKeys', 'cache']);
    const { onChange, maxKeys = KEYS_MAX, cache = this.#session.settings.cache } = options;
    checkWhole('maxKeys', maxKeys);
    const watch = new Watch(this.#session, range, maxKeys, cache);
    await watch.open();
    return new LiveKeys(watch, onChange);
  }
}

/**
 * @param {string} method
 * @param {Bytes} key
 * @param {Bytes} value
 * @param {PutOptions} options
 */
function putOf(method, key, value, options) {
  if (options instanceof Lease) throw new TypeError(`${method} expects the lease as an option: { lease }`);
  checkOptions(method, options, ['lease']);
  const lease = typeof options.lease === 'object' ? options.lease.id : options.lease;
  return { key: encodeKey(key), value: encodeValue(value), lease };
}

/** @param {{ kvs?: Record<string, string>[] } | undefined} range */
function entryOf(range) {
  const [fields] = range?.kvs ?? [];
  return fields && new Entry(fields);
}

module.exports = { Keys };
