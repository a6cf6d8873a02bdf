/** Counts the evaluations that no member has seen, and reports them once a minute. */
'use strict';

const { jsonOf } = require('../connection/answer.js');
const { asMeridianError } = require('../errors.js');
const { after } = require('../time.js');

const FLAGS_MAX = 5_000;
const VARIANTS_MAX = 256;
const TIMEOUT_MS = 2_000;

class Usage {
  #session;
  #address;
  /** @type {Map<string, Map<string, number>>} */
  #counts = new Map();
  #intervalMs = 60_000;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #sending = Promise.resolve(true);

  /**
   * @param {import('../session.js').Session} session
   * @param {import('../live/address.js').Address} address
   */
  constructor(session, address) {
    this.#session = session;
    this.#address = address;
  }

  /**
   * @param {string} flag
   * @param {string} [variant] empty for the program's default
   */
  count(flag, variant = '', times = 1) {
    let variants = this.#counts.get(flag);
    if (!variants) {
      if (this.#counts.size >= FLAGS_MAX || this.#session.isClosed) return;
      this.#counts.set(flag, (variants = new Map()));
      this.#timer ??= after(this.#intervalMs, () => void this.flush()).unref();
    }
    const before = variants.get(variant);
    if (before !== undefined || variants.size < VARIANTS_MAX) variants.set(variant, (before ?? 0) + times);
  }

  /** Returns false if no member has answered. */
  flush() {
    return (this.#sending = this.#sending.then(() => this.#send()));
  }

  /** The request for the counts that are not on their way yet. */
  lastCalls() {
    return this.#counts.size === 0 ? [] : [this.#takeCall()];
  }

  #takeCall() {
    const flags = [...this.#counts].map(([flag, variants]) => {
      return { flag, variants: [...variants].map(([variant, count]) => ({ variant, count })) };
    });
    this.#counts = new Map();
    const { application, target } = this.#address;
    return {
      method: 'POST',
      path: `/v1/applications/${encodeURIComponent(application)}/flag-usage`,
      body: { environment: target.environment, flags },
      timeoutMs: TIMEOUT_MS,
    };
  }

  async #send() {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#counts.size === 0) return true;

    const call = this.#takeCall();
    try {
      const { text } = await this.#session.members.request(call);
      this.#intervalMs = (jsonOf(text)?.interval_seconds || 60) * 1_000;
      return true;
    } catch (error) {
      this.#session.logger.debug(`the usage of flags is not reported: ${asMeridianError(error).message}`);
      for (const { flag, variants } of call.body.flags)
        for (const { variant, count } of variants) this.count(flag, variant, count);
      return !asMeridianError(error).isUnavailable;
    }
  }
}

module.exports = { Usage };
