/**
 * Leader elections in the layout of etcd's `concurrency.Election`: a lock whose keys have values.
 * The oldest key below the name belongs to the leader.
 */
'use strict';

const { MeridianError, RevisionError } = require('../errors.js');
const { checkOptions } = require('../options.js');
const { Pauses, pause } = require('../time.js');
const { Lock, queueOf } = require('./lock.js');

/** @typedef {import('./entry.js').Bytes} Bytes */
/** @typedef {import('./entry.js').Entry} Entry */
/** @typedef {import('./keys.js').Keys} Keys */

/** The lead in an election, until `resign` or its loss. `token`, `held` and `signal` are those of a lock. */
class Leadership extends Lock {
  #keys;
  #lease;

  /**
   * Use `Election.campaign`.
   * @param {Buffer} prefix
   * @param {import('./lease.js').Lease} lease
   * @param {Keys} keys
   */
  constructor(prefix, lease, keys) {
    super(prefix, lease);
    this.#keys = keys;
    this.#lease = lease;
  }

  /**
   * Replaces the leader's value without a new election. Fails with the code `LEASE_LOST` if the lead is lost.
   * @param {Bytes} value
   */
  async proclaim(value) {
    this.signal.throwIfAborted();
    const then = [{ put: this.held.key, value, lease: this.#lease }];
    const { succeeded } = await this.#keys.transaction({ when: [this.held], then }).catch((error) => {
      if (error.code !== 'ALREADY_APPLIED') throw error;
      // The answer to a failed comparison is empty and always kept. So a lost one was that of a success.
      return { succeeded: true };
    });
    if (!succeeded) throw new MeridianError('the lead in the election is lost: campaign again', 'LEASE_LOST');
  }

  /** Lets the next candidate lead; the same as `close`. */
  resign() {
    return this.close();
  }
}

/** An election. Candidates lead in the order of their arrival. */
class Election {
  #keys;
  #prefix;

  /**
   * Use `Keys.election`.
   * @param {Keys} keys
   * @param {Bytes} name
   */
  constructor(keys, name) {
    this.#keys = keys;
    this.#prefix = queueOf(name, 'an election');
  }

  /**
   * Waits until this candidate leads. The signal only ends the wait, with its reason.
   * @param {Bytes} value what others see of the leader, such as its address
   * @param {{ ttl?: number, signal?: AbortSignal }} [options] `ttl`: the seconds that it outlasts a crash; default 10
   */
  async campaign(value, options = {}) {
    checkOptions('campaign', options, ['ttl', 'signal']);
    /** @param {import('./lease.js').Lease} lease */
    const create = (lease) => new Leadership(this.#prefix, lease, this.#keys);
    const won = await Lock.acquire(this.#keys, this.#prefix, { ...options, waits: true, value, create });
    return /** @type {Leadership} */ (won);
  }

  /**
   * The key of the leader with its value; undefined if nobody leads. Its `createRevision` is the fencing token.
   * @returns {Promise<Entry | undefined>}
   */
  async leader() {
    return (await this.#keys.range({ prefix: this.#prefix, order: 'createRevision', limit: 1 })).entries[0];
  }

  /**
   * The present result of `leader`, and then each new one, for `for await`. Outages only delay the results. After a
   * compaction or restore, it continues with the present leader. The loop ends with the client.
   * @param {{ signal?: AbortSignal }} [options] ends the loop with its reason
   * @returns {AsyncGenerator<Entry | undefined, void, void>}
   */
  async *observe(options = {}) {
    checkOptions('observe', options, ['signal']);
    const { signal = new AbortController().signal } = options;
    const pauses = new Pauses();
    /** @type {{ leader: Entry | undefined } | undefined} */
    let reported;
    for (;;) {
      signal.throwIfAborted();
      try {
        for await (const leader of this.#leaders(signal)) {
          if (!reported || !isSame(reported.leader, leader)) yield leader;
          reported = { leader };
        }
        return;
      } catch (error) {
        if (!reported || !(error instanceof MeridianError) || error === signal.reason) throw error;
        if (error.code === 'CLOSED') return;
        if (!error.isUnavailable && !(error instanceof RevisionError)) throw error;
      }
      await pause(pauses.next(), signal, { keepsRunning: true });
    }
  }

  /**
   * The leader now, and after each revision that changes the candidates.
   * @param {AbortSignal} signal
   */
  async *#leaders(signal) {
    const { entries, revision } = await this.#keys.range({ prefix: this.#prefix });
    const candidates = new Map(entries.map((entry) => [entry.keyBytes.toString('hex'), entry]));
    yield oldestOf(candidates);

    for await (const { events } of this.#keys.watchPrefixAfter(this.#prefix, revision, { signal })) {
      for (const [at, event] of events.entries()) {
        if (event.entry) candidates.set(event.keyBytes.toString('hex'), event.entry);
        else candidates.delete(event.keyBytes.toString('hex'));
        if (events[at + 1]?.revision !== event.revision) yield oldestOf(candidates);
      }
    }
  }
}

/** @param {Map<string, Entry>} candidates */
function oldestOf(candidates) {
  /** @type {Entry | undefined} */
  let oldest;
  for (const entry of candidates.values()) {
    if (!oldest || entry.createRevision < oldest.createRevision) oldest = entry;
  }
  return oldest;
}

/**
 * @param {Entry | undefined} one
 * @param {Entry | undefined} other
 */
function isSame(one, other) {
  if (!one || !other) return one === other;
  // After a restore, the same revision can have another key or value.
  return one.revision === other.revision && one.key === other.key && one.value.equals(other.value);
}

module.exports = { Election, Leadership };
