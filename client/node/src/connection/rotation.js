/** The choice of a member: a random one at first, the next one after a failure, and none that has asked for a pause. */
'use strict';

const { MeridianError } = require('../errors.js');

/** @typedef {import('./endpoint.js').Endpoint} Endpoint */

class Rotation {
  #endpoints;
  #used = 0;
  /** @type {Map<Endpoint, { until: number, error: MeridianError }>} */
  #holds = new Map();

  /** @param {Endpoint[]} endpoints */
  constructor(endpoints) {
    const drawn = endpoints.map((endpoint) => ({ endpoint, order: Math.random() }));
    this.#endpoints = drawn.sort((one, other) => one.order - other.order).map(({ endpoint }) => endpoint);
  }

  get current() {
    return /** @type {Endpoint} */ (this.#endpoints[this.#used % this.#endpoints.length]);
  }

  /**
   * Uses another member from now on.
   * @param {Endpoint} endpoint
   */
  leave(endpoint) {
    if (this.current === endpoint) this.#used += 1;
  }

  /**
   * Notes the pause that an error asks for. Rate limits (429) are those of the whole cluster.
   * @param {Endpoint} endpoint
   * @param {MeridianError} error
   */
  hold(endpoint, error) {
    if (error.retryAfterMs === 0) return;
    const until = performance.now() + error.retryAfterMs;
    for (const held of error.status === 429 ? this.#endpoints : [endpoint]) {
      if (until > (this.#holds.get(held)?.until ?? 0)) this.#holds.set(held, { until, error });
    }
  }

  /**
   * Moves on to a member that may be asked. If there is none, returns the refusal that ends first, with the rest of its
   * time.
   */
  refusal() {
    const now = performance.now();
    let first;
    for (let count = 0; count < this.#endpoints.length; count += 1) {
      const hold = this.#holds.get(this.current);
      if (!hold || hold.until <= now) return undefined;
      if (!first || hold.until < first.until) first = hold;
      this.#used += 1;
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
