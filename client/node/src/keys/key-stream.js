/**
 * The stream of changes of a range of keys, which live maps and watches from a saved revision share.
 *
 * After a failure, it resumes behind the last complete revision. If that is impossible, it tells its consumer.
 */
'use strict';

const { jsonOf } = require('../connection/answer.js');
const { RevisionError, unavailable } = require('../errors.js');
const { call, errorOfCancellation, errorOfLine } = require('./gateway.js');

/** @typedef {{ type?: string, kv: Record<string, string>, prev_kv?: Record<string, string> }} WireEvent */
/** @typedef {import('./entry.js').Range & { prev_kv?: boolean }} WatchedRange */

/**
 * @typedef {object} Consumer
 * @property {() => number} revision it has all changes up to this one
 * @property {() => void} connected
 * @property {(revision: number, events: WireEvent[]) => void} changed gets whole revisions up to a new one
 * @property {(error: RevisionError) => void} interrupted the changes after its revision are not available
 */

// Without heartbeats, progress notifications are the signs of life, too.
const FREQUENT_PROGRESS_MS = 1_000;
const SILENCE_MS = 3_500;

class KeyStream {
  /**
   * The cluster whose revisions the consumer has; undefined until a member has answered.
   * @type {{ epoch: number, id: string | undefined } | undefined}
   */
  cluster;
  #session;
  #range;
  #consumer;
  #progressMs;
  /** Whether a member had a lower revision than the consumer: it is behind, or the cluster was restored. */
  #isAhead = false;

  /**
   * @param {import('../session.js').Session} session
   * @param {WatchedRange} range
   * @param {number} progressMs how often the revision of quiet keys advances, to stay ahead of compactions
   * @param {Consumer} consumer
   */
  constructor(session, range, progressMs, consumer) {
    this.#session = session;
    this.#range = range;
    this.#progressMs = progressMs;
    this.#consumer = consumer;
    this.name = `${range.range_end ? 'prefix' : 'key'} '${Buffer.from(range.key, 'base64')}'`;
  }

  /**
   * Reads one stream to its end.
   * @param {AbortSignal} signal
   * @param {number} failures
   * @param {import('../connection/pulse.js').Pulse} [pulse]
   */
  async follow(signal, failures, pulse) {
    if (this.#isAhead) await this.#checkRevision(signal);

    const { members } = this.#session;
    const isFrequent = members.lacksHeartbeats;
    const create = { ...this.#range, start_revision: this.#consumer.revision() + 1, progress_notify: true };
    return members.stream({
      path: '/v3/watch',
      body: { create_request: create },
      headers: {
        'Grpc-Metadata-Hasleader': 'true',
        'Meridian-Progress-Interval-Ms': String(isFrequent ? FREQUENT_PROGRESS_MS : this.#progressMs),
      },
      signal,
      failures,
      pulse,
      silenceMs: SILENCE_MS,
      onOpen: (hasHeartbeats) => {
        if (!hasHeartbeats && !isFrequent) throw unavailable('the member sends no heartbeats');
      },
      onLine: (line) => line.trim() && this.#receive(jsonOf(line)),
    });
  }

  /**
   * A linearizable read has at least every revision that a client has seen of the same history.
   * @param {AbortSignal} signal
   */
  async #checkRevision(signal) {
    const options = { signal, isReserved: true };
    const { json, headers } = await call(this.#session, 'kv/range', { key: this.#range.key }, options);
    this.#isAhead = false;
    const isCurrent = (headers['meridian-source'] ?? 'member') === 'member';
    if (isCurrent && Number(json.header?.revision ?? 0) < this.#consumer.revision()) throw this.#restored();
  }

  /** @param {any} line */
  #receive(line) {
    if (line?.error) throw errorOfLine(line.error);
    if (!line?.result) throw unavailable('a line of the watch is not from Meridian');
    const { header = {}, created, canceled, compact_revision: oldest = 0, events = [] } = line.result;
    if (Number(oldest) > 0) {
      throw this.#interrupt('COMPACTED', `after a compaction or restore, the history begins at ${oldest}`);
    }
    if (canceled) throw errorOfCancellation(line.result.cancel_reason);

    const known = this.#consumer.revision();
    if (created) {
      if (this.#isOtherCluster(header.cluster_id)) throw this.#restored();
      this.#isAhead = Number(header.revision ?? 0) < known;
      if (this.#isAhead) throw unavailable('the member is behind');
      this.#consumer.connected();
      return;
    }

    // While a watch catches up, the header is ahead of its events.
    const revision = Number(events.at(-1)?.kv.mod_revision ?? header.revision ?? 0);
    const isNew = (/** @type {WireEvent} */ { kv }) => Number(kv.mod_revision) > known;
    if (revision > known) this.#consumer.changed(revision, events.filter(isNew));
  }

  /** @param {string | undefined} id */
  #isOtherCluster(id) {
    const { epoch } = this.#session.members.cluster;
    const known = (this.cluster ??= { epoch, id });
    return epoch !== known.epoch || Boolean(id && known.id && id !== known.id);
  }

  #restored() {
    return this.#interrupt('RESTORED', 'the cluster was restored, or the revision is of another cluster or tenant');
  }

  /**
   * Tells the consumer, and returns the error that ends the stream.
   * @param {string} code
   * @param {string} why
   */
  #interrupt(code, why) {
    const what = `the changes of the ${this.name} after revision ${this.#consumer.revision()} are not available`;
    const advice = 'read the keys again, and watch from that revision';
    this.#consumer.interrupted(new RevisionError(`${what}: ${why}; ${advice}`, code));
    return unavailable(why);
  }
}

module.exports = { KeyStream };
