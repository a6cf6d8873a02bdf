/** The provider for OpenFeature. It fits the interfaces of `@openfeature/server-sdk` without depending on it. */
'use strict';

const { detailsOf, failure } = require('./answer.js');

/** @typedef {import('./answer.js').FlagAnswer} FlagAnswer */
/** @typedef {(details?: any) => unknown} Handler */
/** @typedef {{ value: any, variant?: string, reason?: string, flagMetadata?: Record<string, any> }} Resolution */

const CHECK_MS = 500;

/** An error with a code of OpenFeature: its SDK then returns the default of the program. */
class FlagError extends Error {
  /**
   * @param {string} code
   * @param {string} [message]
   */
  constructor(code, message) {
    super(message);
    this.name = 'FlagError';
    this.code = code;
  }
}

/** The interface `ProviderEventEmitter`. */
class ProviderEvents {
  /** @type {{ type: string, handler: Handler }[]} */
  #handlers = [];
  /** @type {{ error(...details: unknown[]): void } | undefined} */
  #logger;

  /**
   * @param {string} type
   * @param {object} [details]
   */
  emit(type, details) {
    for (const handler of this.getHandlers(type)) {
      const call = async () => handler(details);
      call().catch((error) => this.#logger?.error(`a handler of ${type} has failed`, error));
    }
  }

  /**
   * @param {string} type
   * @param {Handler} handler
   */
  addHandler(type, handler) {
    this.#handlers.push({ type, handler });
  }

  /**
   * @param {string} type
   * @param {Handler} handler
   */
  removeHandler(type, handler) {
    this.#handlers = this.#handlers.filter((one) => one.type !== type || one.handler !== handler);
  }

  /** @param {string} [type] */
  removeAllHandlers(type) {
    this.#handlers = this.#handlers.filter((one) => type !== undefined && one.type !== type);
  }

  /** @param {string} type */
  getHandlers(type) {
    return this.#handlers.filter((one) => one.type === type).map(({ handler }) => handler);
  }

  /** @param {{ error(...details: unknown[]): void }} logger */
  setLogger(logger) {
    this.#logger = logger;
    return this;
  }
}

/** Evaluates the flags of an application. It has the interface `Provider` of `@openfeature/server-sdk`. */
class MeridianProvider {
  metadata = Object.freeze({ name: 'meridian' });
  runsOn = /** @type {const} */ ('server');
  events = new ProviderEvents();
  #evaluate;
  #flags;
  #stopEvents = () => {};

  /**
   * Use `Configuration.openFeatureProvider`.
   * @param {(name: string, context: any) => FlagAnswer | Promise<FlagAnswer>} evaluate
   * @param {import('./flags.js').Flags} [flags]
   */
  constructor(evaluate, flags) {
    this.#evaluate = evaluate;
    this.#flags = flags;
  }

  /** Waits up to 2 seconds for the definitions. Without them, the provider starts as stale. */
  async initialize() {
    // Evaluations wait for the definitions themselves. Without this, OpenFeature would answer with defaults meanwhile.
    this.events.emit('PROVIDER_READY');
    if (!this.#flags) return;
    await this.#flags.open();
    const { follower } = this.#flags;
    let [version, wasStale] = [follower.version, false];
    const observer = () => {
      const trouble = follower.staleness;
      if ((trouble !== undefined) !== wasStale) {
        wasStale = !wasStale;
        this.events.emit(wasStale ? 'PROVIDER_STALE' : 'PROVIDER_READY', { message: trouble?.message });
      }
      if (follower.version === version) return;
      version = follower.version;
      // After the documents of the same revision have been replaced, too.
      void Promise.resolve().then(() => this.events.emit('PROVIDER_CONFIGURATION_CHANGED', {}));
    };
    this.#stopEvents();
    // OpenFeature sets the status to ready when this method has returned.
    const start = setImmediate(() => {
      follower.observers.add(observer);
      observer();
    });
    // No event says that heartbeats are missing.
    const check = setInterval(() => (follower.hasEnded ? this.#stopEvents() : observer()), CHECK_MS).unref();
    this.#stopEvents = () => {
      clearImmediate(start);
      clearInterval(check);
      follower.observers.delete(observer);
    };
  }

  /** Sends the counts and events that are waiting. The client stays open. */
  async onClose() {
    this.#stopEvents();
    await this.#flags?.close();
  }

  /**
   * Reports an event for experiments, in the background.
   * @param {string} name
   * @param {any} [context]
   * @param {{ value?: number }} [details]
   */
  track(name, context = {}, details = {}) {
    this.#flags?.tracking.add({ name, context, details: { value: details.value } });
  }

  /**
   * @param {string} name
   * @param {boolean} fallback
   * @param {object} context
   */
  resolveBooleanEvaluation(name, fallback, context) {
    return this.#resolve(name, fallback, context, 'boolean');
  }

  /**
   * @param {string} name
   * @param {string} fallback
   * @param {object} context
   */
  resolveStringEvaluation(name, fallback, context) {
    return this.#resolve(name, fallback, context, 'string');
  }

  /**
   * @param {string} name
   * @param {number} fallback
   * @param {object} context
   */
  resolveNumberEvaluation(name, fallback, context) {
    return this.#resolve(name, fallback, context, 'number');
  }

  /**
   * @param {string} name
   * @param {any} fallback
   * @param {object} context
   */
  resolveObjectEvaluation(name, fallback, context) {
    return this.#resolve(name, fallback, context, 'object');
  }

  /**
   * @param {string} name
   * @param {any} fallback
   * @param {object} context
   * @param {string} type
   * @returns {Promise<Resolution>}
   */
  async #resolve(name, fallback, context, type) {
    const found = this.#evaluate(name, context);
    const answer = found instanceof Promise ? await found.catch((error) => failure(error.message)) : found;
    const details = detailsOf(name, fallback, answer, type);
    if (details.errorCode) throw new FlagError(details.errorCode, details.errorMessage);
    return details;
  }
}

module.exports = { MeridianProvider };
