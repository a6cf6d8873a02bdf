/**
 * The one loop that keeps all registered keys of a client present.
 *
 * A key is *due* when it is registered or closed, when its watch has an event, and when its lease is lost. Keys that
 * cannot be watched are due with each renewal. The loop compares due keys with the cluster, many in one transaction,
 * and sends one request at a time. All keys with the same TTL share a lease.
 */
'use strict';

const { MeridianError, asMeridianError, closed, unavailable } = require('../errors.js');
const { after, pause, within } = require('../time.js');
const { ClaimWatch } = require('./claim-watch.js');
const { write } = require('./gateway.js');
const { Lease } = require('./lease.js');
const { Claim, Registration } = require('./registration.js');

/** @typedef {import('./registration.js').Wish} Wish */

const ATTEMPT_MS = 3_000;
const RETRY_MS = 500;
const REFUSED_RETRY_MS = 5_000;
// Members allow 128 operations on all levels of a transaction together.
const BATCH_MAX = 100;
const KEYS_MAX = 50_000;

class Registrar {
  #session;
  #watch;
  #closing = new AbortController();
  /** @type {Map<string, Claim>} */
  #claims = new Map();
  /** @type {Set<Claim>} */
  #due = new Set();
  /** @type {Set<Claim>} */
  #refused = new Set();
  /** @type {Map<string, Lease>} the leases for new writes, by `groupOf` */
  #current = new Map();
  /** @type {Set<Lease>} */
  #held = new Set();
  /** @type {WeakSet<Wish>} closed or refused; they do not return when their replacement fails */
  #ended = new WeakSet();
  #isRunning = false;
  /** Whether an attempt has found no member. Further calls do not wait then. */
  #isAway = false;

  /** @param {import('../session.js').Session} session */
  constructor(session) {
    this.#session = session;
    this.#watch = new ClaimWatch(session, (kvs) => this.#changed(kvs));
  }

  /**
   * Returns after the first attempt. Fails for the errors against which waiting does not help.
   * @param {string} key
   * @param {Wish} wish
   */
  async add(key, wish) {
    this.#session.own(this);
    if (!this.#claims.has(key) && this.#claims.size >= KEYS_MAX) {
      throw new MeridianError(`a client registers at most ${KEYS_MAX} keys`, 'TOO_MANY_KEYS');
    }
    const claim = this.#claims.get(key) ?? new Claim(key, this.#session.logger);
    this.#claims.set(key, claim);
    const previous = claim.wish;
    claim.trouble = undefined;
    const error = await this.#attempt(claim, wish);
    if (this.#session.isClosed) throw closed();
    const remove = async () => {
      this.#ended.add(wish);
      if (claim.wish === wish) await this.#attempt(claim);
    };
    if (!error || isTransient(error)) return new Registration(claim, wish, remove);
    this.#ended.add(wish);
    if (claim.wish === wish) claim.wish = previous && !this.#ended.has(previous) ? previous : undefined;
    this.#check([claim]);
    throw error;
  }

  /** The client revokes the leases, and with them the keys. */
  async close() {
    this.#closing.abort();
    this.#watch.follow([]);
    for (const claim of this.#claims.values()) claim.attempted();
  }

  /**
   * Waits for one attempt to write the key, or without a wish to remove it, and returns its error.
   * @param {Claim} claim
   * @param {Wish} [wish]
   */
  async #attempt(claim, wish) {
    claim.wish = wish;
    if (this.#closing.signal.aborted) return undefined;
    const attempted = new Promise((resolve) => claim.waiting.add(() => resolve(true)));
    this.#check([claim]);
    const wasAway = this.#isAway;
    if (!(await within(wasAway ? 0 : ATTEMPT_MS, attempted))) {
      if (!wasAway) this.#isAway = true;
      claim.fail(unavailable('no member has answered yet'), !wasAway);
    }
    return claim.trouble;
  }

  /** @param {Record<string, string>[]} kvs */
  #changed(kvs) {
    for (const { key = '', lease = '', value = '' } of kvs) {
      const claim = this.#claims.get(key);
      const isOwnWrite = claim?.leases.has(lease) && value === claim.wish?.value;
      if (claim && !isOwnWrite) this.#check([claim]);
    }
  }

  /** @param {Iterable<Claim>} claims */
  #check(claims) {
    for (const claim of claims) this.#due.add(claim);
    if (!this.#isRunning && this.#due.size > 0) void this.#run();
  }

  async #run() {
    const { signal } = this.#closing;
    this.#isRunning = true;
    while (this.#due.size > 0 && !signal.aborted) {
      const due = [...this.#due].filter((claim) => this.#claims.get(claim.key) === claim);
      this.#due.clear();
      try {
        for (const claim of due) if (!claim.wish) await this.#remove(claim);
        for (let first = 0; first < due.length; first += BATCH_MAX) {
          await this.#compare(due.slice(first, first + BATCH_MAX));
        }
        this.#isAway = false;
      } catch (caught) {
        if (signal.aborted) return;
        const error = asMeridianError(caught);
        // One warning is enough for an outage.
        for (const [at, claim] of due.entries()) claim.fail(error, at === 0);
        this.#check(due);
        await pause(Math.max(error.retryAfterMs, RETRY_MS), signal);
      }
      await this.#release();
      const readable = [...this.#claims.values()].filter((claim) => !claim.isBlind);
      if (!signal.aborted) this.#watch.follow(readable.map((claim) => claim.key));
    }
    this.#isRunning = false;
  }

  /**
   * Reads or writes keys. Only fails for errors that affect all keys.
   * @param {Claim[]} claims
   * @returns {Promise<void>}
   */
  async #compare(claims) {
    const steps = [];
    try {
      for (const claim of claims) {
        const { wish } = claim;
        if (wish) steps.push({ claim, wish, lease: await this.#lease(wish.ttl) });
      }
      if (steps.length === 0) return;
      const success = steps.map(({ claim, wish, lease }) => claim.operation(wish, lease));
      const { json } = await write(this.#session, 'kv/txn', { success }, { signal: this.#closing.signal });
      for (const [at, { claim, wish, lease }] of steps.entries()) {
        const isSettled = json && claim.conclude(wish, lease, json.responses[at]);
        // A lease that was lost during the request did not know this key yet.
        if (!isSettled || lease.signal.aborted) this.#due.add(claim);
      }
    } catch (caught) {
      const error = asMeridianError(caught);
      if (isTransient(error) || error.status === 401 || error.code === 'CLOSED') throw error;
      if (error.code === 'LEASE_NOT_FOUND') {
        for (const lease of new Set(steps.map((step) => step.lease))) await Lease.verify(lease);
        this.#check(claims);
      } else {
        for (const claim of claims) await (claims.length > 1 ? this.#compare([claim]) : this.#refuse(claim, error));
      }
    }
  }

  /**
   * A token that may not read the key writes it without a comparison. Only a lease of its own can remove it then.
   * @param {Claim} claim
   * @param {MeridianError} error
   */
  async #refuse(claim, error) {
    const { key, wish } = claim;
    try {
      if (error.status !== 403 || claim.isTaken || !wish) throw error;
      const lease = await this.#lease(wish.ttl, key);
      await write(this.#session, 'kv/put', { key, value: wish.value, lease: lease.id });
      if (!claim.isBlind) {
        claim.logger.warn(`${claim.name}: without the permission \`read\`, a deleted or replaced key is not noticed`);
      }
      claim.isBlind = true;
      claim.settle(wish, lease);
      if (lease.signal.aborted) this.#due.add(claim);
    } catch (caught) {
      claim.fail(asMeridianError(caught));
      if (this.#refused.has(claim)) return;
      this.#refused.add(claim);
      after(REFUSED_RETRY_MS, () => this.#refused.delete(claim) && this.#check([claim])).unref();
    }
  }

  /** @param {Claim} claim */
  async #remove(claim) {
    const success = [{ request_delete_range: { key: claim.key } }];
    try {
      for (const id of claim.leases) {
        if (claim.isBlind) await claim.lease?.close();
        else await write(this.#session, 'kv/txn', { compare: [claim.hasLease(id)], success });
      }
    } catch (caught) {
      if (isTransient(asMeridianError(caught))) throw caught;
      // The key must not live on with the others, so they move to a new lease.
      for (const [group, lease] of this.#current) if (claim.leases.has(lease.id)) this.#current.delete(group);
      this.#check([...this.#claims.values()].filter((other) => other.wish && !other.isBlind));
    }
    if (claim.wish) return;
    this.#claims.delete(claim.key);
    claim.attempted();
  }

  /**
   * @param {number} ttl
   * @param {string} [key] if the lease is only for this key
   */
  async #lease(ttl, key) {
    const known = this.#current.get(groupOf(ttl, key));
    if (known && !known.signal.aborted) return known;
    const claims = () => [...this.#claims.values()].filter((claim) => claim.lease === lease);
    const checkUnwatched = () =>
      this.#check(claims().filter((one) => !one.isBlind && !this.#watch.watched.has(one.key)));
    /** @type {Lease} */
    const lease = await Lease.grant(this.#session, ttl, this.#closing.signal, checkUnwatched);
    lease.signal.addEventListener('abort', () => this.#check(claims()));
    this.#current.set(groupOf(ttl, key), lease);
    this.#held.add(lease);
    return lease;
  }

  /** Revokes the leases that no key needs. */
  async #release() {
    const needed = new Set();
    for (const { key, wish, leases, isBlind } of this.#claims.values()) {
      for (const id of leases) needed.add(id);
      if (wish) needed.add(this.#current.get(groupOf(wish.ttl, isBlind ? key : undefined))?.id);
    }
    for (const [group, lease] of this.#current) if (!needed.has(lease.id)) this.#current.delete(group);
    for (const lease of this.#held) {
      if (!needed.has(lease.id) && this.#held.delete(lease) && !lease.signal.aborted) await lease.close();
    }
  }
}

/** @param {number} ttl */
function groupOf(ttl, key = '') {
  return `${ttl} ${key}`;
}

/** @param {MeridianError} error */
function isTransient(error) {
  return error.isUnavailable || error.status >= 500;
}

module.exports = { Registrar };
