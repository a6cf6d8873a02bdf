/** The choice of a member: the best one that has not asked for a pause. */
'use strict';

const { MeridianError } = require('../errors.js');
const { CUT_OFF } = require('./stale.js');

/** @typedef {import('./endpoint.js').Endpoint} Endpoint */

class Rotation {
  #ranking;
  /** @type {Map<Endpoint, { until: number, error: MeridianError }>} */
  #holds = new Map();

  /** @param {import('./ranking.js').Ranking} ranking */
  constructor(ranking) {
    this.#ranking = ranking;
  }

  /** The member for a request. If all have asked for a pause, the best one. */
  choose() {
    const ordered = this.#ranking.ordered();
    const free = ordered.find((endpoint) => (this.#holds.get(endpoint)?.until ?? 0) <= performance.now());
    const chosen = /** @type {Endpoint} */ (free ?? ordered[0]);
    this.#ranking.use(chosen);
    return chosen;
  }

  /**
   * Notes the pause that an error asks for. Rate limits (429) are those of the whole cluster.
   * @param {Endpoint} endpoint
   * @param {MeridianError} error
   */
  hold(endpoint, error) {
    if (error.code === CUT_OFF) this.#ranking.noteStale(endpoint);
    if (error.retryAfterMs === 0) return;
    // A member that is cut off refuses what needs a leader, and still serves the rest.
    if (error.status !== 429 && this.#ranking.isCutOff(endpoint)) return;
    const until = performance.now() + error.retryAfterMs;
    for (const held of error.status === 429 ? this.#ranking.ordered() : [endpoint]) {
      if (until > (this.#holds.get(held)?.until ?? 0)) this.#holds.set(held, { until, error });
    }
  }

  /** If no member may be asked, returns the refusal that ends first, with the rest of its time. */
  refusal() {
    if (this.#holds.size === 0) return undefined;
    const now = performance.now();
    let first;
    for (const endpoint of this.#ranking.ordered()) {
      const hold = this.#holds.get(endpoint);
      if (!hold || hold.until <= now) return undefined;
      if (!first || hold.until < first.until) first = hold;
    }
    if (!first) return undefined;
    const error = new MeridianError(first.error.message, first.error.code, first.error.status);
    error.retryAfterMs = Math.ceil(first.until - now);
    return error;
  }
}

/**
 * The time that a busy member asks to wait, and up to half of it more, so that refused programs do not return together.
 * @param {MeridianError} error
 */
function requestedPause(error) {
  return error.retryAfterMs * (1 + Math.random() / 2);
}

module.exports = { Rotation, requestedPause };
