/** The last keys of a live map on disk, in a file of the same kind as that of a document. */
'use strict';

const { OwnFile } = require('../live/cache-owner.js');
const { after } = require('../time.js');
const { Entry } = require('./entry.js');

// Each write has all keys, so changes wait for each other.
const DELAY_MS = 1_000;

class CachedKeys {
  /**
   * Why the file was not used, or cannot be written.
   * @type {string | undefined}
   */
  trouble;
  #session;
  #file;
  #map;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #writing = Promise.resolve();

  /**
   * @param {import('../session.js').Session} session
   * @param {string} folder
   * @param {import('./entry.js').Range} range
   * @param {{ entries: Map<string, Entry>, revision: number }} map
   */
  constructor(session, folder, { key, range_end: end = '' }, map) {
    this.#session = session;
    this.#file = new OwnFile(session.members.tenancy, folder, ['$keys', key, end, '']);
    this.#map = map;
  }

  async read() {
    try {
      const stored = await this.#file.read();
      if (!stored) return undefined;
      const { id } = this.#session.members.cluster;
      if (id && stored.cluster && stored.cluster !== id) throw new Error('they belong to another cluster');
      /** @type {Record<string, string>[]} */
      const kvs = JSON.parse(stored.text).kvs ?? [];
      return { entries: new Map(kvs.map((kv) => [kv.key ?? '', new Entry(kv)])), revision: stored.revision };
    } catch (error) {
      this.#fail('the cached keys are not used', error);
      return undefined;
    }
  }

  /** Writes the keys soon. */
  keep(delayMs = DELAY_MS) {
    this.#timer ??= after(delayMs, () => void this.flush()).unref();
  }

  flush() {
    if (this.#timer) this.#writing = this.#writing.then(() => this.#write());
    clearTimeout(this.#timer);
    this.#timer = undefined;
    return this.#writing;
  }

  async #write() {
    const { entries, revision } = this.#map;
    const kvs = [...entries].map(([key, entry]) => ({
      key,
      value: entry.value.toString('base64'),
      mod_revision: String(entry.revision),
      create_revision: String(entry.createRevision),
      version: String(entry.version),
      lease: entry.lease,
    }));
    const cluster = this.#session.members.cluster.id;
    try {
      await this.#file.write({ text: JSON.stringify({ kvs }), revision, readRevision: revision, binary: [], cluster });
      this.trouble = undefined;
    } catch (error) {
      this.#fail('the keys are not cached', error);
    }
  }

  /**
   * @param {string} effect
   * @param {any} error
   */
  #fail(effect, error) {
    // The error of `JSON.parse` contains a part of the text.
    const message = error instanceof SyntaxError ? 'the file has no keys' : error.message;
    if (!this.trouble) this.#session.logger.warn(`${effect}: ${message}`);
    this.trouble = message;
  }
}

module.exports = { CachedKeys };
