/**
 * The flags of an application. Their definitions are a live value, in the same feed as its documents.
 *
 * The program evaluates a flag itself if the result is certain to be that of a member, and otherwise asks one.
 */
'use strict';

const { ofrepPathOf } = require('../live/address.js');
const { createFollower, open } = require('../live/opening.js');
const { failure } = require('./answer.js');
const { keyText, plain } = require('./context.js');
const { parseDefinitions } = require('./definitions.js');
const { NO_KEY, warningOnce } = require('./mistakes.js');
const { ALL_FLAGS, RemoteFlags } = require('./remote.js');
const { Tracking } = require('./tracking.js');
const { Usage } = require('./usage.js');

/** @typedef {import('./answer.js').FlagAnswer} FlagAnswer */
/** @typedef {import('./context.js').FlagContext} FlagContext */
/** @typedef {import('../live/address.js').Address} Address */
/** @typedef {import('../session.js').Session} Session */

const DEFAULTED_MAX = 10_000;
const NO_JSON = 'the context cannot be converted to JSON';
const NO_OBJECT = 'the context is ignored; pass an object such as { targetingKey }';
const UPGRADE = 'each evaluation needs a request; an upgrade of members and agents to version 0.2 avoids this';

/**
 * Identifies a flag and a user.
 * @param {string} flag
 * @param {any} context
 */
function useOf(flag, context) {
  try {
    return `${flag} ${context?.targetingKey}`;
  } catch {
    // An evaluation never fails, not even for a getter that throws.
    return flag;
  }
}

class Flags {
  /**
   * The value is undefined without definitions, and null if members cannot send them.
   * @type {import('../live/follower.js').Follower<import('./definitions.js').Definitions | null | undefined>}
   */
  follower;
  #session;
  #remote;
  #usage;
  /** @type {Promise<void> | undefined} */
  #opening;
  #isOpen = false;
  /** @type {Set<string>} */
  #advised = new Set();
  /**
   * The flags and users whose last evaluation has failed. The definitions may arrive before their exposure.
   * @type {Set<string>}
   */
  #defaulted = new Set();

  /**
   * The flags that all configurations of a client with this address and cache share.
   * @param {Session} session
   * @param {Address} address
   * @param {string | undefined} cache
   */
  static of(session, address, cache) {
    const key = JSON.stringify([address, cache]);
    const flags = session.flags.get(key) ?? new Flags(session, address, cache);
    if (!session.isClosed) session.own(flags);
    session.flags.set(key, flags);
    return flags;
  }

  /**
   * @param {Session} session
   * @param {Address} address
   * @param {string | undefined} cache
   */
  constructor(session, address, cache) {
    this.#session = session;
    this.follower = createFollower(undefined, { session, address, parse: parseDefinitions, isKept: Boolean }, cache);
    this.warn = warningOnce(session, this.follower.name);
    this.#remote = new RemoteFlags(session, address, this.follower.name);
    this.#usage = new Usage(session, address);
    this.tracking = new Tracking(session, address.target.environment ? ofrepPathOf(address, 'track') : undefined);
    /** @type {import('../live/follower.js').Link | undefined} */
    let known;
    this.follower.observers.add(() => {
      const { link, accepted, version, status } = this.follower;
      // The text alone does not show a change of a flag that only members evaluate.
      this.#remote.useDefinitions([version, accepted?.revision, accepted?.sha256, status.rejections].join());
      if (link === known) return;
      known = link;
      // An agent without members still has an open stream, and evaluates flags.
      const trouble = link?.stream === undefined ? link?.trouble : undefined;
      this.#remote.mayBeDenied = trouble?.status === 403;
      if (!trouble) this.#remote.setTrouble(undefined);
      else if (trouble.isUnavailable && trouble.status !== 429) this.#remote.setTrouble(trouble);
    });
  }

  /** Waits up to 2 seconds for the definitions, and never fails. */
  open() {
    return (this.#opening ??= open(this.follower, { hasDefault: true, neverFails: true })
      .catch((error) => void (this.follower.absence = error))
      .finally(() => (this.#isOpen = true)));
  }

  /**
   * Never fails. The result is a promise only at the start, and if a member is asked.
   * @param {string} name
   * @param {FlagContext} context
   * @returns {FlagAnswer | Promise<FlagAnswer>}
   */
  evaluate(name, context) {
    const found = this.#evaluate(name, context);
    if (found instanceof Promise) return found.then((answer) => this.#note(name, context, answer));
    return this.#note(name, context, found);
  }

  /**
   * Reports an exposure with the variant that this program serves, unless only members know it.
   * @param {string} flag
   * @param {FlagContext} context
   */
  expose(flag, context) {
    const definitions = this.follower.value;
    const local = definitions?.flags.get(flag);
    const isMissing = definitions && !local && !definitions.remote.has(flag);
    const answer = this.#decide(flag, local, context);

    let variant;
    if (isMissing || this.#defaulted.has(useOf(flag, context))) variant = '';
    else if (answer) variant = answer.reason === 'SPLIT' || answer.reason === 'TARGETING_MATCH' ? answer.variant : '';
    this.tracking.add({ flag, variant, context });
  }

  /**
   * @param {string} name
   * @param {FlagContext} context
   * @param {FlagAnswer} answer
   */
  #note(name, context, answer) {
    if (answer.errorCode) {
      if (this.#defaulted.size >= DEFAULTED_MAX) this.#defaulted.clear();
      this.#defaulted.add(useOf(name, context));
    } else if (this.#defaulted.size > 0) this.#defaulted.delete(useOf(name, context));
    return answer;
  }

  /**
   * @param {string} name
   * @param {FlagContext} context
   * @returns {FlagAnswer | Promise<FlagAnswer>}
   */
  #evaluate(name, context) {
    if (!this.#isOpen) return this.open().then(() => this.#evaluate(name, context));
    const definitions = this.follower.value;
    // Members before version 0.2 send a plain document, or need the permission `read` for it.
    if (definitions === null || this.#remote.mayBeDenied) return this.#askInstead(name, context);
    if (definitions === undefined) {
      const { link, absence } = this.follower;
      const trouble = link?.trouble ?? absence;
      const code = trouble?.code === 'CONFIG_NOT_FOUND' ? 'FLAG_NOT_FOUND' : 'GENERAL';
      if (code === 'FLAG_NOT_FOUND') this.warn(name, `there are no flags: ${trouble?.message}`);
      return failure(`there are no definitions of flags: ${trouble?.message}`, code);
    }
    const flag = definitions.flags.get(name);
    if (!flag && !definitions.remote.has(name)) {
      this.warn(name, "it does not exist, so the program's default applies");
      return failure(`${this.follower.name} has no flag '${name}'`, 'FLAG_NOT_FOUND');
    }
    const answer = this.#evaluateHere(name, flag, context);
    if (answer) return answer;
    return this.#ask(name, context, flag?.attributes);
  }

  /**
   * The values of all flags, with at most one request. Nothing is counted.
   * @param {FlagContext} context
   * @returns {Promise<Record<string, any>>}
   */
  async values(context) {
    await this.open();
    const definitions = this.follower.value;
    /** @type {Map<string, FlagAnswer | undefined>} */
    const answers = new Map();
    for (const [name, flag] of definitions?.flags ?? []) answers.set(name, this.#decide(name, flag, context));

    if (!definitions || definitions.remote.size > 0 || [...answers.values()].includes(undefined)) {
      const { value: asked = [], errorDetails } = await this.#ask(ALL_FLAGS, context);
      if (errorDetails) this.warn('*', `'allFlags' leaves flags out: ${errorDetails}`);
      for (const answer of asked) answers.set(answer.key, answers.get(answer.key) ?? answer);
    }

    // The program may change the copy, in which flags without a value are absent.
    return JSON.parse(JSON.stringify(Object.fromEntries([...answers].map(([name, answer]) => [name, answer?.value]))));
  }

  get usage() {
    return this.#usage;
  }

  /** Sends the counts and events that are waiting. Returns false if no member has answered. */
  async flush() {
    return (await Promise.all([this.#usage.flush(), this.tracking.flush()])).every(Boolean);
  }

  async close() {
    await this.flush();
  }

  /**
   * @param {string} name
   * @param {import('./definitions.js').Flag | undefined} flag
   * @param {FlagContext} context
   */
  #evaluateHere(name, flag, context) {
    const answer = this.#decide(name, flag, context);
    if (answer && !answer.errorCode) this.#usage.count(name, answer.variant);
    return answer;
  }

  /**
   * @param {string} name
   * @param {import('./definitions.js').Flag | undefined} flag
   * @param {FlagContext} context
   */
  #decide(name, flag, context) {
    try {
      if (typeof context !== 'object' || context instanceof Promise) this.warn(name, NO_OBJECT);
      return flag?.evaluate(plain(context), name, this.warn);
    } catch {
      this.warn(name, NO_JSON);
      return invalidContext();
    }
  }

  /**
   * Asks a member that sends no definitions. If it does not answer either, the last definitions apply.
   * @param {string} name
   * @param {FlagContext} context
   */
  async #askInstead(name, context) {
    const answer = await this.#ask(name, context);
    if (!answer.errorCode) this.#advise(UPGRADE);
    if (answer.errorCode !== 'GENERAL') return answer;
    return this.#evaluateHere(name, this.follower.value?.flags.get(name), context) ?? answer;
  }

  /**
   * @param {string} name
   * @param {FlagContext} context
   * @param {string[]} [attributes]
   */
  async #ask(name, context, attributes) {
    const answer = await this.#remote.evaluate(name, context, attributes).catch(invalidContext);
    if (answer.errorCode && answer.errorCode !== 'GENERAL') {
      this.warn(name || '*', answer.errorDetails ?? answer.errorCode);
    } else if ((context?.targetingKey ?? context?.['targeting_key']) !== undefined && !keyText(context.targetingKey)) {
      this.warn(name || '*', NO_KEY);
    }

    // Members count the evaluations that they answer.
    if (answer.reason === 'STALE') this.#usage.count(name, answer.variant);
    return answer;
  }

  /** @param {string} advice */
  #advise(advice) {
    if (!this.#advised.has(advice)) this.#session.logger.warn(`${this.follower.name}: ${advice}`);
    this.#advised.add(advice);
  }
}

function invalidContext() {
  return failure(NO_JSON, 'INVALID_CONTEXT');
}

module.exports = { Flags };
