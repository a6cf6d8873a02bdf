/**
 * The order in which a client uses its members: see "Regions" in docs/clients/behaviour.md.
 *
 * All members are probed side by side at the start and after a failure, so no request has to find
 * out which of them are silent. Otherwise only those are probed that could be better than the one
 * in use. Requests and heartbeats start the probes; there is no timer.
 */
'use strict';

const { within } = require('../time.js');
const { isMarked } = require('./answer.js');

/** @typedef {import('./endpoint.js').Endpoint} Endpoint */

/** How suitable a member is. The lowest is the best. */
const Rank = { NEAR: 0, DISTANT: 1, CUT_OFF: 2, FAILED: 3, SILENT: 4 };

const PROBE_MS = 2_000;
// The shortest times between two probes of a member: after failures, and to find a better member.
const SURVEY_MS = 1_000;
const REVIEW_MS = 5_000;
// Up to twice as long at random, so that programs do not return to a member together.
const FAILED_MS = 5_000;
// How long requests wait for further answers after one of this rank. Even the best one waits for
// its equals, because all programs would otherwise use the fastest member.
const PATIENCE_MS = { [Rank.NEAR]: 25, [Rank.DISTANT]: 250, [Rank.CUT_OFF]: 1_000, [Rank.FAILED]: 1_000 };

class Member {
  /** The result of the last probe, regardless of the region. */
  health = Rank.NEAR;
  /** @type {string | undefined} undefined until it has answered */
  region;
  /** @type {Promise<void> | undefined} */
  probe;
  /** It counts as silent until its probe is answered, and requests wait for that. */
  isAwaited = false;
  probedAt = -Infinity;
  failedUntil = 0;

  /** @param {Endpoint} endpoint */
  constructor(endpoint) {
    this.endpoint = endpoint;
  }
}

/**
 * @typedef {object} Prober
 * @property {(endpoint: Endpoint) => Promise<import('./answer.js').Answer | undefined>} probe
 * @property {(endpoint: Endpoint) => void} closeIdle
 */

class Ranking {
  /** The order decides between equals. The member in use is the first one. */
  #members;
  #prober;
  /** @type {number | undefined} */
  #decideAt;

  /**
   * @param {Endpoint[]} endpoints
   * @param {string} region
   * @param {Prober} prober
   */
  constructor(endpoints, region, prober) {
    const drawn = endpoints.map((endpoint) => ({ endpoint, order: Math.random() }));
    this.#members = drawn.sort((one, other) => one.order - other.order).map(({ endpoint }) => new Member(endpoint));
    this.region = region;
    this.#prober = prober;
  }

  /** The members, beginning with the best one. */
  ordered() {
    return [...this.#members].sort((one, other) => this.#rank(one) - this.#rank(other)).map(({ endpoint }) => endpoint);
  }

  /**
   * Prefers a member to its equals.
   * @param {Endpoint} endpoint
   */
  use(endpoint) {
    const member = this.#member(endpoint);
    if (this.#members[0] !== member) this.#members = [member, ...this.#members.filter((other) => other !== member)];
    this.#review(this.#rank(member));
  }

  /**
   * Uses other members after an error, at least for the pause that it asks for.
   * @param {Endpoint} endpoint
   * @param {import('../errors.js').MeridianError} error
   */
  leave(endpoint, { status, retryAfterMs }) {
    const member = this.#member(endpoint);
    this.#members = [...this.#members.filter((other) => other !== member), member];

    // A rate limit is no reason to leave the region.
    if (status === 429 && retryAfterMs > 0) return;
    const until = performance.now() + Math.max(retryAfterMs, FAILED_MS * (1 + Math.random()));
    member.failedUntil = Math.max(member.failedUntil, until);
    this.#survey();
  }

  /**
   * Notes an answer from old data. The other members may be out of reach now, too.
   * @param {Endpoint} endpoint
   */
  noteStale(endpoint) {
    if (this.isCutOff(endpoint)) return;
    this.#member(endpoint).health = Rank.CUT_OFF;
    this.#survey();
  }

  /** @param {Endpoint} endpoint */
  isCutOff(endpoint) {
    return this.#member(endpoint).health === Rank.CUT_OFF;
  }

  /**
   * Whether a stream should leave its member. Failures of other requests are no reason.
   * @param {Endpoint} endpoint
   */
  isOutranked(endpoint) {
    const own = this.#standing(this.#member(endpoint));
    this.#review(own);
    return this.#members.some((other) => this.#rank(other) < Math.min(own, Rank.FAILED));
  }

  /** Whether `settle` has nothing to wait for. */
  get isSettled() {
    return this.#members.length < 2 || (this.#decideAt !== undefined && !this.#members.some((one) => one.isAwaited));
  }

  /** Waits until enough probes are answered to choose a member, at most for this time. */
  async settle(ms = PROBE_MS) {
    const deadline = performance.now() + ms;
    if (this.#decideAt === undefined) this.#survey();
    for (;;) {
      const leftMs = Math.min(deadline, this.#decideAt ?? 0) - performance.now();
      if (this.isSettled || leftMs <= 0) return;
      // Any answer can shorten the wait, also that of a member that was silent before.
      await within(leftMs, Promise.race(this.#members.flatMap(({ probe }) => probe ?? [])));
    }
  }

  /** @param {Endpoint} endpoint */
  #member(endpoint) {
    return /** @type {Member} */ (this.#members.find((member) => member.endpoint === endpoint));
  }

  /** @param {Member} member */
  #distance({ region = this.region }) {
    return this.region && region !== this.region ? Rank.DISTANT : Rank.NEAR;
  }

  /** @param {Member} member */
  #standing(member) {
    return Math.max(member.health, this.#distance(member));
  }

  /** @param {Member} member */
  #rank(member) {
    if (member.isAwaited) return Rank.SILENT;
    return Math.max(this.#standing(member), performance.now() < member.failedUntil ? Rank.FAILED : Rank.NEAR);
  }

  #survey() {
    // Each probe costs a TLS handshake, which a cluster without a leader may be too busy for.
    const isOutage = this.#members.every((member) => member.health >= Rank.CUT_OFF);
    for (const member of this.#members) {
      if (!this.#probe(member, isOutage ? REVIEW_MS : SURVEY_MS) || member.health === Rank.SILENT) continue;
      member.isAwaited = true;
      this.#decideAt = performance.now() + PROBE_MS;
    }
  }

  /** @param {number} used the rank of the member in use */
  #review(used) {
    for (const member of this.#members) if (this.#distance(member) < used) this.#probe(member, REVIEW_MS);
  }

  /**
   * @param {Member} member
   * @param {number} intervalMs
   */
  #probe(member, intervalMs) {
    if (this.#members.length < 2 || member.probe || performance.now() - member.probedAt < intervalMs) return false;
    member.probedAt = performance.now();
    member.probe = this.#prober.probe(member.endpoint).then(
      (answer) => this.#record(member, answer?.headers),
      () => this.#record(member, undefined),
    );

    // The connection to the best member saves the next request its handshakes.
    void member.probe.then(async () => {
      await this.settle();
      if (this.ordered()[0] !== member.endpoint) this.#prober.closeIdle(member.endpoint);
    });
    return true;
  }

  /**
   * Ends a probe. Agents and earlier members count as current, and have no region.
   * @param {Member} member
   * @param {import('./answer.js').Headers | undefined} headers
   */
  #record(member, headers) {
    member.probe = undefined;
    member.isAwaited = false;
    if (headers && isMarked(headers)) {
      member.health = headers['meridian-current'] === 'false' ? Rank.CUT_OFF : Rank.NEAR;
      member.region = String(headers['meridian-region'] ?? '');
    } else {
      member.health = headers ? Rank.FAILED : Rank.SILENT;
    }

    const patienceMs = PATIENCE_MS[this.#rank(member)] ?? PROBE_MS;
    this.#decideAt = Math.min(this.#decideAt ?? 0, performance.now() + patienceMs);
  }
}

module.exports = { PROBE_MS, Ranking };
