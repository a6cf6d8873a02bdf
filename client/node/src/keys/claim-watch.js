/**
 * One stream with a watch for each registered key. It only says when a key has to be read again: after a change, and
 * after each new stream. So it needs no revisions, and neither a compaction nor a restore affects it.
 */
'use strict';

const { jsonOf } = require('../connection/answer.js');
const { StreamLoop } = require('../connection/stream-loop.js');
const { unavailable } = require('../errors.js');
const { after } = require('../time.js');
const { errorOfCancellation, errorOfLine } = require('./gateway.js');

// Each new key needs a new stream, so keys that are registered together wait for each other.
const GATHER_MS = 100;
// Further keys are read regularly.
const WATCHES_MAX = 4_096;
const OLD_PROGRESS_MS = 15_000;

class ClaimWatch {
  /** @type {Set<string>} the keys whose changes arrive at present */
  watched = new Set();
  /** @type {Set<string>} */
  #keys = new Set();
  /** @type {StreamLoop | undefined} */
  #loop;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #session;
  #changed;

  /**
   * @param {import('../session.js').Session} session
   * @param {(kvs: Record<string, string>[]) => void} changed gets the new entries, or only their keys
   */
  constructor(session, changed) {
    this.#session = session;
    this.#changed = changed;
  }

  /** @param {string[]} keys none end the stream */
  follow(keys) {
    const isNew = keys.some((key) => !this.#keys.has(key));
    this.#keys = new Set(keys);
    if (isNew) this.#timer ??= after(GATHER_MS, () => this.#open()).unref();
    if (keys.length > 0) return;
    clearTimeout(this.#timer);
    void this.#loop?.close();
    this.#timer = this.#loop = undefined;
  }

  #open() {
    this.#timer = undefined;
    this.#loop ??= new StreamLoop(this.#session.members.size, {
      follow: (signal, failures) => this.#read(signal, failures),
      lost: (error) => this.#session.logger.debug(`registered keys are not watched: ${error.message}`),
    });
    this.#loop.open();
  }

  /**
   * @param {AbortSignal} signal
   * @param {number} failures
   */
  #read(signal, failures) {
    const keys = [...this.#keys].slice(0, WATCHES_MAX);
    const creations = keys.map((key, at) => ({ create_request: { key, watch_id: at + 1, progress_notify: at === 0 } }));
    const watched = (this.watched = new Set());
    let unanswered = keys.length;
    const onLine = (/** @type {string} */ text) => {
      if (!text.trim()) return;
      const { error, result } = jsonOf(text) ?? {};
      if (!result) throw error ? errorOfLine(error) : unavailable('a line of the watch is not from Meridian');
      const { created, canceled, watch_id: id, events = [] } = result;
      const refusal = canceled && errorOfCancellation(result.cancel_reason);
      // Without the permission for one key, the others stay watched.
      if (refusal && !(created && refusal.status === 403)) throw refusal;
      this.#loop?.working();
      if (created && !canceled) watched.add(keys[id - 1] ?? '');
      if (created && (unanswered -= 1) === 0) this.#changed([...watched].map((key) => ({ key })));
      this.#changed(events.map((/** @type {any} */ event) => event.kv));
    };
    const body = Buffer.from(creations.map((creation) => JSON.stringify(creation)).join('\n'));
    const headers = { 'Grpc-Metadata-Hasleader': 'true', 'Meridian-Progress-Interval-Ms': String(OLD_PROGRESS_MS) };
    return this.#session.members
      .stream({ path: '/v3/watch', body, headers, signal, failures, silenceMs: 3 * OLD_PROGRESS_MS, onLine })
      .finally(() => watched.clear());
  }
}

module.exports = { ClaimWatch };
