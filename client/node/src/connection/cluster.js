/** The cluster that a client uses. Members of an earlier epoch, which a restore has replaced, count as failed. */
'use strict';

// How long the known cluster must be silent before another one of the same epoch replaces it.
const SILENCE_MS = 30_000;

class Cluster {
  epoch = 0;
  /** Zero until a member has answered. */
  id = 0n;
  #hasAnswered = false;
  #answeredAt = performance.now();
  #logger;

  /** @param {import('../settings.js').Logger} logger */
  constructor(logger) {
    this.#logger = logger;
  }

  get #isSilent() {
    return performance.now() - this.#answeredAt >= SILENCE_MS;
  }

  /**
   * The headers with which members of an earlier epoch refuse a request.
   * @returns {Record<string, string>}
   */
  headers() {
    if (this.epoch === 0) return {};
    const epoch = { 'Meridian-Epoch': String(this.epoch) };
    return this.#isSilent ? epoch : { ...epoch, 'Meridian-Cluster': this.id.toString(16) };
  }

  /**
   * Fails for an answer of an earlier epoch. Returns whether the client uses another cluster from now on; those that
   * were never restored are not distinguished.
   * @param {import('./answer.js').Headers} headers
   */
  check(headers) {
    // An agent has compared the epochs itself.
    const epoch = Number(headers['meridian-epoch']);
    const text = String(headers['meridian-cluster'] ?? '0');
    if (!Number.isInteger(epoch) || !/^[0-9a-f]+$/i.test(text)) return false;
    const id = BigInt(`0x${text}`);
    const isOther = epoch !== this.epoch || (epoch > 0 && id !== this.id);
    if (epoch < this.epoch || (epoch === this.epoch && isOther && !this.#isSilent)) {
      throw new Error(`the member belongs to cluster ${text} of epoch ${epoch}; the current one is ${this.epoch}`);
    }
    const isReplaced = isOther && this.#hasAnswered;
    if (isReplaced) this.#logger.warn('the cluster was restored or recovered; live values follow it');
    this.#hasAnswered = true;
    this.#answeredAt = performance.now();
    this.epoch = epoch;
    this.id = id || this.id;
    return isReplaced;
  }
}

module.exports = { Cluster };
