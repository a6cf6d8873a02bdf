/**
 * Registrations, and what the client knows about their keys.
 *
 * The lease of a key says who owns it. A write is guarded by the lease that was last seen, and an absent key has the
 * lease zero, so no write replaces the key of another process.
 */
'use strict';

/** @typedef {import('./lease.js').Lease} Lease */
/** @typedef {import('../errors.js').MeridianError} MeridianError */
/** @typedef {{ value: string, ttl: number }} Wish the value is in Base64 */

/** A key of the `Registrar`. It outlives a registration that is replaced, or whose key is not removed yet. */
class Claim {
  /** @type {Wish | undefined} undefined if the key is to be removed */
  wish;
  /** @type {Set<string>} the leases of this client to which the key may be attached */
  leases = new Set();
  /** @type {string | undefined} the lease that the key must have for the next write; undefined to read the key */
  expected = '0';
  /** @type {Lease | undefined} the lease on which the state depends */
  lease;
  /** @type {MeridianError | undefined} */
  trouble;
  /** @type {Set<() => void>} called after the next attempt */
  waiting = new Set();
  isTaken = false;
  /** Whether the token may not read the key, which then has a lease of its own. */
  isBlind = false;

  /**
   * @param {string} key in Base64
   * @param {import('../settings.js').Logger} logger
   */
  constructor(key, logger) {
    this.key = key;
    this.name = `the key '${Buffer.from(key, 'base64')}'`;
    this.logger = logger;
  }

  /**
   * The next step, as an operation of a transaction.
   * @param {Wish} wish
   * @param {Lease} lease
   */
  operation({ value }, lease) {
    const read = { request_range: { key: this.key } };
    if (this.expected === undefined) return read;
    this.leases.add(lease.id);
    const put = { request_put: { key: this.key, value, lease: lease.id } };
    return { request_txn: { compare: [this.hasLease(this.expected)], success: [put], failure: [read] } };
  }

  /** @param {string} lease */
  hasLease(lease) {
    return { key: this.key, target: 'LEASE', result: 'EQUAL', lease };
  }

  /**
   * Takes the response to `operation`. False if the key has to be written.
   * @param {Wish} wish
   * @param {Lease} lease
   * @param {any} response
   */
  conclude(wish, lease, { response_txn: written, response_range: read = written?.responses?.[0]?.response_range }) {
    this.isBlind = false;
    const { lease: found = '0', value = '' } = read?.kvs?.[0] ?? {};
    const isOwn = written?.succeeded || (found === lease.id && value === wish.value);
    if (isOwn || !['0', lease.id, ...this.leases].includes(found)) {
      this.settle(wish, lease, !isOwn);
      return true;
    }
    [this.expected, this.lease, this.leases] = [found, undefined, new Set(found === '0' ? [] : [found])];
    return false;
  }

  /**
   * @param {Wish} wish
   * @param {Lease} lease
   */
  settle(wish, lease, isTaken = false) {
    if (isTaken && !this.isTaken) {
      this.logger.warn(`${this.name} is registered by another process; this one writes it when it disappears`);
    }
    [this.expected, this.lease, this.isTaken, this.trouble] = [undefined, lease, isTaken, undefined];
    this.leases = new Set(isTaken ? [] : [lease.id]);
    if (wish === this.wish) this.attempted();
  }

  /** @param {MeridianError} error */
  fail(error, isLogged = true) {
    if (isLogged && error.code !== this.trouble?.code && (error.isUnavailable || this.waiting.size === 0)) {
      this.logger.warn(`${this.name} cannot be written now, and the client keeps trying: ${error.message}`);
    }
    this.trouble = error;
    this.attempted();
  }

  attempted() {
    for (const resolve of this.waiting) resolve();
    this.waiting.clear();
  }
}

/** A key that is written whenever it is absent, unless another process has it. */
class Registration {
  #claim;
  #wish;
  #remove;

  /**
   * Use `Keys.register`.
   * @param {Claim} claim
   * @param {Wish} wish
   * @param {() => Promise<void>} remove
   */
  constructor(claim, wish, remove) {
    this.#claim = claim;
    this.#wish = wish;
    this.#remove = remove;
  }

  /**
   * `registered`: the key is written, and its lease was renewed in time. `taken`: another process has it. `waiting`: it
   * is not written yet, no member answers, or the registration is closed or replaced.
   * @returns {'registered' | 'taken' | 'waiting'}
   */
  get state() {
    const { wish, lease, isTaken } = this.#claim;
    if (wish !== this.#wish || !lease?.isAlive) return 'waiting';
    return isTaken ? 'taken' : 'registered';
  }

  /** Whether the state is `registered`. */
  get isPresent() {
    return this.state === 'registered';
  }

  /** Removes the key, unless another process has it. */
  async close() {
    await this.#remove();
  }

  async [Symbol.asyncDispose]() {
    await this.close();
  }
}

module.exports = { Claim, Registration };
