/**
 * Keeps a map equal to a range of keys: lists it at one revision, and watches from the next.
 *
 * After a failure, the watch resumes behind the last complete revision. If that is impossible, because the history was
 * compacted or the cluster restored, the range is listed again.
 */
'use strict';

const { ALLOW_STALE, olderCopy } = require('../connection/stale.js');
const { Pulse } = require('../connection/pulse.js');
const { StreamLoop } = require('../connection/stream-loop.js');
const { MeridianError, closed, unavailable, withCacheTrouble } = require('../errors.js');
const { within } = require('../time.js');
const { CachedKeys } = require('./cached.js');
const { Entry } = require('./entry.js');
const { pages } = require('./gateway.js');
const { KeyStream } = require('./key-stream.js');

/** @typedef {import('./subscription.js').Change} Change */
/** @typedef {'compaction' | 'restore' | 'overflow' | 'cache'} Gap */

const FIRST_STREAM_MS = 2_000;
// How long a start waits for members if it has an alternative.
const PATIENCE_MS = 2_000;
const PROGRESS_MS = 30_000;
const GAPS = {
  compaction: 'the missed changes were compacted',
  restore: 'the cluster was restored',
  overflow: 'there were too many keys',
  cache: 'it had started without a member',
};

class Watch {
  /**
   * By the key in Base64.
   * @type {Map<string, Entry>}
   */
  entries = new Map();
  revision = 0;
  /** Rises with each change of the entries. */
  version = 0;
  /**
   * Why the keys are not followed.
   * @type {MeridianError | undefined}
   */
  trouble = unavailable('no member has opened the watch yet');
  /** @type {Set<import('./subscription.js').Subscription>} */
  subscriptions = new Set();
  pulse = new Pulse();
  /** @type {CachedKeys | undefined} */
  cache;
  #session;
  #range;
  #keysMax;
  #loop;
  #stream;
  /** @type {Gap | undefined} */
  #gap;
  /** @type {(() => void) | undefined} */
  #onFirstResult;

  /**
   * @param {import('../session.js').Session} session
   * @param {import('./entry.js').Range} range
   * @param {number} keysMax
   * @param {string} [cache]
   */
  constructor(session, range, keysMax, cache) {
    if (cache) this.cache = new CachedKeys(session, cache, range, this);
    this.#session = session;
    this.#range = range;
    this.#keysMax = keysMax;
    this.logger = session.logger;
    this.#stream = new KeyStream(session, range, PROGRESS_MS, {
      revision: () => this.revision,
      connected: () => {
        this.#loop.working();
        this.#setTrouble(undefined);
      },
      changed: (revision, events) => this.#apply(revision, events),
      interrupted: ({ code }) => (this.#gap = code === 'COMPACTED' ? 'compaction' : 'restore'),
    });
    this.name = this.#stream.name;
    this.#loop = new StreamLoop(session.members.size, {
      follow: (signal, failures) => this.#follow(signal, failures),
      lost: (error) => this.#setTrouble(error),
    });
  }

  /**
   * Fails if the keys cannot be listed, or members refuse the watch. An agent without members only lists them.
   * @param {{ mayStartEmpty: boolean }} start
   */
  async open({ mayStartEmpty }) {
    const isListed = await this.#begin(mayStartEmpty);
    this.#session.own(this);
    if (!isListed) {
      this.#loop.open();
      return;
    }
    const first = new Promise((resolve) => (this.#onFirstResult = () => resolve(undefined)));
    this.#loop.open();
    await within(FIRST_STREAM_MS, first);
    this.#onFirstResult = undefined;
    const { trouble } = this;
    if (!trouble || trouble.isUnavailable) return;
    await this.close();
    throw trouble;
  }

  async close() {
    this.#session.release(this);
    this.trouble = closed('the live map');
    this.#onFirstResult?.();
    for (const subscription of this.subscriptions) subscription.end();
    this.subscriptions.clear();
    await Promise.all([this.#loop.close(), this.cache?.flush()]);
  }

  /**
   * Lists the keys. False if no member answers, and the map has those of the cache instead.
   * @param {boolean} mayStartEmpty
   */
  async #begin(mayStartEmpty) {
    const { members } = this.#session;
    const stored = await this.cache?.read();
    try {
      if (stored && members.isAway) throw members.timedOut(0, 'another call has just waited for them');
      // Slow members are better than an empty map.
      await this.#list({ timeoutMs: stored || (mayStartEmpty && members.isAway) ? PATIENCE_MS : undefined });
      return true;
    } catch (error) {
      if (!(error instanceof MeridianError) || !error.isUnavailable) throw error;
      if (!stored && !mayStartEmpty) throw withCacheTrouble(error, this.cache?.trouble);
      Object.assign(this, stored);
      [this.trouble, this.#gap] = [error, 'cache'];
      this.logger.warn(`the ${this.name} starts from the cache: ${error.message}`);
      return false;
    }
  }

  /**
   * Replaces the entries, and returns the differences.
   * @param {import('./gateway.js').Options} options for each page
   */
  async #list(options) {
    /** @type {Map<string, Entry>} */
    const entries = new Map();
    let revision = 0;
    let cluster;
    // A member that is cut off may have older keys than the map.
    const headers = this.revision === 0 ? ALLOW_STALE : {};
    for await (const page of pages(this.#session, this.#range, undefined, { ...options, headers })) {
      const stored = page.isCutOff && revision === 0 ? await this.cache?.read() : undefined;
      if (stored && page.revision < stored.revision) throw olderCopy();
      for (const fields of page.kvs) entries.set(fields.key ?? '', new Entry(fields));
      this.#checkSize(Math.max(page.count, entries.size));
      revision = page.revision;
      cluster ??= { epoch: this.#session.members.cluster.epoch, id: page.clusterId };
    }
    if (options.signal?.aborted) throw closed('the live map');
    const changes = differences(this.entries, entries, revision);
    this.entries = entries;
    this.revision = revision;
    this.version += 1;
    this.#stream.cluster = cluster;
    this.cache?.keep(0);
    return changes;
  }

  /** @param {number} size */
  #checkSize(size) {
    if (size <= this.#keysMax) return;
    const advice = 'watch a longer prefix, or raise the option maxKeys';
    throw new MeridianError(`the ${this.name} has more than ${this.#keysMax} keys: ${advice}`, 'TOO_MANY_KEYS');
  }

  /**
   * @param {AbortSignal} signal
   * @param {number} failures
   */
  async #follow(signal, failures) {
    await this.#closeGap(signal);
    return this.#stream.follow(signal, failures, this.pulse);
  }

  /**
   * Lists the range again if the watch cannot resume.
   * @param {AbortSignal} signal
   */
  async #closeGap(signal) {
    const reason = this.#gap;
    if (!reason) return;
    const changes = await this.#list({ signal, isReserved: true });
    this.#gap = undefined;
    this.logger.warn(`the ${this.name} was read again, because ${GAPS[reason]}; callbacks get only the differences`);
    this.#publish({ revision: this.revision, changes, reason });
  }

  /**
   * @param {number} reached
   * @param {import('./key-stream.js').WireEvent[]} events
   */
  #apply(reached, events) {
    /** @type {Change[]} */
    const changes = [];
    for (const { type, kv } of events) {
      const [id = '', revision] = [kv.key, Number(kv.mod_revision)];
      const entry = type === 'DELETE' ? undefined : new Entry(kv);
      const previous = this.entries.get(id);
      if (!(entry || previous)) continue;
      changes.push({ id, entry, previous, revision });
      this.#set(id, entry);
    }
    if (this.entries.size > this.#keysMax) {
      const { size } = this.entries;
      // The map stays at its last revision.
      for (const { id, previous } of changes.reverse()) this.#set(id, previous);
      this.#gap = 'overflow';
      this.#checkSize(size);
    }
    this.revision = reached;
    if (changes.length === 0) return;
    this.version += 1;
    this.cache?.keep();
    this.#publish({ revision: reached, changes });
  }

  /**
   * @param {string} id
   * @param {Entry | undefined} entry
   */
  #set(id, entry) {
    if (entry) this.entries.set(id, entry);
    else this.entries.delete(id);
  }

  /** @param {import('./subscription.js').Changes} changes */
  #publish(changes) {
    // A copy, because a callback can add another one, for which these changes are in the past.
    for (const subscription of [...this.subscriptions]) {
      if (this.subscriptions.has(subscription)) subscription.add(changes);
    }
  }

  /** @param {MeridianError | undefined} trouble */
  #setTrouble(trouble) {
    if (this.#onFirstResult) this.#onFirstResult();
    else if (trouble && trouble.code !== this.trouble?.code) {
      this.logger.warn(`the ${this.name} cannot be followed: ${trouble.message}`);
    } else if (!trouble && this.trouble) this.logger.info(`the ${this.name} is followed again`);
    this.trouble = trouble;
  }
}

/**
 * @param {Map<string, Entry>} before
 * @param {Map<string, Entry>} now
 * @param {number} revision that of deletions, whose own is unknown
 */
function differences(before, now, revision) {
  /** @type {Change[]} */
  const changes = [];
  for (const [id, previous] of before) if (!now.has(id)) changes.push({ id, entry: undefined, previous, revision });
  for (const [id, entry] of now) {
    const previous = before.get(id);
    // After a restore, the same revision can have another value.
    const isSame = previous?.revision === entry.revision && previous.value.equals(entry.value);
    if (!isSame) changes.push({ id, entry, previous, revision: entry.revision });
  }
  return changes;
}

module.exports = { Watch, differences };
