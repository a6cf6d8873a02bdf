/** The versions of a key. */
'use strict';

const { jsonOf } = require('../connection/answer.js');
const { MeridianError } = require('../errors.js');
const { Entry } = require('./entry.js');

/**
 * A write or a deletion of a key.
 * @typedef {object} KeyVersion
 * @property {number} revision
 * @property {Entry | undefined} entry undefined for a deletion
 * @property {Date | undefined} time undefined if it is not recorded
 * @property {string | undefined} author such as `user:ann`; only if it is recorded, and you have `read_meta` on the key
 */

/** The versions of a key, the newest first, for `for await`. Further pages are read when they are needed. */
class KeyHistory {
  #session;
  #key;
  #first;

  /**
   * Use `Keys.history`.
   * @param {import('../session.js').Session} session
   * @param {string} key in Base64
   * @param {any} first the first page
   */
  constructor(session, key, first) {
    this.#session = session;
    this.#key = key;
    this.#first = first;
    /** Versions that were replaced up to this revision are gone; zero if the tenant was never compacted. */
    this.compactedRevision = Number(first.compacted_revision ?? 0);
  }

  /** @returns {AsyncGenerator<KeyVersion, void, void>} */
  async *[Symbol.asyncIterator]() {
    let page = this.#first;
    for (;;) {
      for (const fields of page.versions ?? []) yield versionOf(this.#key, fields);
      if (!Number(page.next ?? 0)) return;
      page = await readHistory(this.#session, this.#key, Number(page.next));
      this.compactedRevision = Number(page.compacted_revision ?? 0);
    }
  }
}

/**
 * Reads a page of the versions before a revision.
 * @param {import('../session.js').Session} session
 * @param {string} key in Base64
 */
async function readHistory(session, key, before = 0) {
  const request = { method: 'POST', path: '/v1/keys/history', body: { key, before } };
  const { text } = await session.request(request).catch((error) => {
    if (error.code !== 'NO_SUCH_PATH') throw error;
    const message = 'agents and older members do not serve the history of keys: connect to a current member';
    throw new MeridianError(message, 'UPGRADE_NEEDED', error.status);
  });

  const page = jsonOf(text);
  if (!page) throw new MeridianError('the answer with the history is not JSON', 'INVALID_ANSWER');
  return page;
}

/**
 * @param {string} key
 * @param {any} fields
 * @returns {KeyVersion}
 */
function versionOf(key, fields) {
  const lease = fields.lease ? String(BigInt.asIntN(64, BigInt(`0x${fields.lease}`))) : undefined;
  const unixMs = Number(fields.written_unix_ms ?? 0);
  return {
    revision: Number(fields.revision),
    entry: fields.deleted ? undefined : new Entry({ ...fields, key, mod_revision: fields.revision, lease }),
    time: unixMs ? new Date(unixMs) : undefined,
    author: fields.author || undefined,
  };
}

module.exports = { KeyHistory, readHistory };
