/**
 * Evaluations by a member (OFREP), with the last results for outages.
 *
 * While members are away, evaluations answer at once, and one of them each second asks in the background. A last
 * result ends with the definitions that the program had when it asked.
 */
'use strict';

const { createHash } = require('node:crypto');

const { errorOfAnswer, jsonOf } = require('../connection/answer.js');
const { MeridianError, asMeridianError, unavailable } = require('../errors.js');
const { ofrepPathOf } = require('../live/address.js');
const { within } = require('../time.js');
const { failure } = require('./answer.js');
const { jsonContext } = require('./context.js');

/** @typedef {import('./answer.js').FlagAnswer} FlagAnswer */

// In place of a name, asks for the values of all flags. They are too large to be remembered.
const ALL_FLAGS = '';
const TIMEOUT_MS = 2_000;
// How long to wait for a member if there is a last result.
const PATIENCE_MS = 300;
const PROBE_PAUSE_MS = 1_000;
// A rate limit interrupts the requests every second.
const WARNING_PAUSE_MS = 10_000;
const RESULTS_MAX = 10_000;
const KEY_LENGTH_MAX = 256;
const REQUESTS_MAX = 1_024;

class RemoteFlags {
  /** Whether the permission for all flags may be missing. Otherwise, status 403 is about the secret of one flag. */
  mayBeDenied = false;
  #session;
  #address;
  #name;
  /**
   * The least recently used result comes first.
   * @type {Map<string, FlagAnswer>}
   */
  #results = new Map();
  /**
   * Why evaluations do not wait for a member.
   * @type {MeridianError | undefined}
   */
  #trouble;
  #probeAt = 0;
  #definitions = '';
  #requests = 0;
  #isWarned = false;
  #warnedAt = -Infinity;

  /**
   * @param {import('../session.js').Session} session
   * @param {import('../live/address.js').Address} address
   * @param {string} name for the log
   */
  constructor(session, address, name) {
    this.#session = session;
    this.#address = address;
    this.#name = name;
  }

  /**
   * Forgets the results of other definitions, also those that are under way.
   * @param {string} version
   */
  useDefinitions(version) {
    if (version !== this.#definitions) [this.#definitions, this.#results] = [version, new Map()];
  }

  /**
   * Notes that members are away, or with undefined that they are back.
   * @param {MeridianError | undefined} trouble
   */
  setTrouble(trouble) {
    this.#trouble = trouble;
    this.#probeAt = performance.now() + PROBE_PAUSE_MS;
  }

  /**
   * @param {string} name
   * @param {import('./context.js').FlagContext} given
   * @param {string[]} [attributes] those on which the result depends, if they are known
   * @returns {Promise<FlagAnswer>}
   */
  async evaluate(name, given, attributes) {
    const context = jsonContext(given);
    const keys = { constant: JSON.stringify(name), own: keyOf(name, context, attributes) };
    const results = this.#results;
    const last = this.#recall(keys.constant) ?? this.#recall(keys.own);
    /** @type {FlagAnswer | MeridianError | undefined} */
    let result = this.#trouble;
    if (this.#requests >= REQUESTS_MAX) {
      result ??= unavailable(`${REQUESTS_MAX} evaluations are waiting for a member`);
    } else if (!result) {
      const asked = this.#ask(name, context, keys);
      result = await (last ? within(PATIENCE_MS, asked) : asked);
      if (!result) this.setTrouble((result = unavailable(`no member answered within ${PATIENCE_MS} ms`)));
    } else if (performance.now() >= this.#probeAt) {
      this.#probeAt = performance.now() + PROBE_PAUSE_MS;
      void this.#ask(name, context, keys);
    }
    if (!(result instanceof MeridianError)) return result;
    this.#warn(result);
    return last && results === this.#results ? { ...last, reason: 'STALE' } : failure(result.message);
  }

  /**
   * @param {string} name
   * @param {object} context
   * @param {{ constant: string, own: string }} keys
   * @returns {Promise<FlagAnswer | MeridianError>}
   */
  async #ask(name, context, keys) {
    const results = this.#results;
    this.#requests += 1;
    try {
      const path = ofrepPathOf(this.#address, `evaluate/flags/${encodeURIComponent(name)}`);
      const field = name === ALL_FLAGS ? 'flags' : 'key';
      const limits = { timeoutMs: TIMEOUT_MS, cannotWait: true, accept: [400, 404, 500], field };
      const found = await this.#session.request({ method: 'POST', path, body: { context }, ...limits });
      const answer = jsonOf(found.text);
      // Otherwise it is not about the flag, for example because the agent does not serve this path.
      if (!answer || (found.status !== 200 && !answer.errorCode)) throw errorOfAnswer(found);
      this.#trouble = undefined;
      this.#isWarned = false;
      if (name === ALL_FLAGS && !answer.errorCode) return { value: answer.flags };
      if (results !== this.#results) return answer;
      // A constant, such as that of a killed flag, replaces the results for all contexts.
      const isConstant = ['STATIC', 'DISABLED'].includes(answer.reason);
      this.#results.delete(keys.constant);
      this.#results.delete(keys.own);
      if (!answer.errorCode) this.#remember(isConstant ? keys.constant : keys.own, answer);
      return answer;
    } catch (caught) {
      const error = asMeridianError(caught);
      const affectsAll = error.isUnavailable || error.status === 401 || (error.status === 403 && this.mayBeDenied);
      // During the pause that a member asks for, requests fail at once anyway.
      if (affectsAll && error.retryAfterMs === 0) this.setTrouble(error);
      return error;
    } finally {
      this.#requests -= 1;
    }
  }

  /** @param {string} key */
  #recall(key) {
    const answer = this.#results.get(key);
    if (answer && this.#results.delete(key)) this.#results.set(key, answer);
    return answer;
  }

  /**
   * @param {string} key
   * @param {FlagAnswer} answer
   */
  #remember(key, answer) {
    this.#results.set(key, answer);
    if (this.#results.size <= RESULTS_MAX) return;
    const [oldest = ''] = this.#results.keys();
    this.#results.delete(oldest);
  }

  /** @param {MeridianError} error */
  #warn(error) {
    if (this.#isWarned || performance.now() - this.#warnedAt < WARNING_PAUSE_MS) return;
    this.#isWarned = true;
    this.#warnedAt = performance.now();
    const effect = "flags that need a member have their last result or the program's default";
    this.#session.logger.warn(`${this.#name}: ${effect}: ${error.message}`);
  }
}

/**
 * Identifies a result. Attributes that the flag does not read, such as the id of a request, do not count.
 * @param {string} name
 * @param {Record<string, unknown>} context
 * @param {string[]} [attributes]
 */
function keyOf(name, context, attributes) {
  const isRead = (/** @type {string} */ path) => attributes?.includes(path.split('.')[0] ?? '') ?? true;
  const paths = Object.keys(context).filter(isRead).sort();
  const key = JSON.stringify([name, paths.map((path) => [path, context[path]])]);
  return key.length > KEY_LENGTH_MAX ? createHash('sha256').update(key).digest('base64') : key;
}

module.exports = { ALL_FLAGS, RemoteFlags };
