/** The definitions of an application's flags at one revision, and their evaluation in the program. */
'use strict';

const { InvalidDocument, namesOf } = require('../errors.js');
const { compileRules } = require('./logic.js');

/** @typedef {import('./answer.js').FlagAnswer} FlagAnswer */

/** A flag in flagd's format. It is compiled at its first evaluation. */
class Flag {
  #definition;
  #evaluators;
  /** @type {Map<string | null, FlagAnswer>} */
  #answers = new Map();
  /** @type {import('./logic.js').Rules | undefined} */
  #rules;

  /**
   * @param {any} definition
   * @param {any} flagd the document that contains it
   * @param {string[] | undefined} attributes
   * @param {boolean} isDisabled for flagd, a disabled flag with an `off` variant is a constant
   */
  constructor(definition, flagd, attributes, isDisabled) {
    this.#definition = definition;
    this.#evaluators = flagd.$evaluators ?? {};
    /** The first names of the paths that the rules read. */
    this.attributes = attributes;
    const entries = Object.entries({ ...flagd.metadata, ...definition.metadata });
    const metadata = Object.freeze(Object.fromEntries(entries.filter(([, value]) => value !== null)));
    const { state, variants, defaultVariant: variant, targeting } = definition;
    for (const [name, value] of Object.entries(variants)) {
      this.#answers.set(name, { value, variant: name, reason: 'TARGETING_MATCH', metadata });
    }
    const isOn = state === 'ENABLED';
    const otherwise = isOn ? this.#answers.get(variant) : undefined;
    const reason = !isOn || isDisabled ? 'DISABLED' : otherwise && !targeting ? 'STATIC' : 'DEFAULT';
    this.#answers.set(null, { ...otherwise, reason, metadata });
    if (!isOn || !targeting) this.#rules = () => null;
  }

  /**
   * Undefined if only a member knows the result.
   * @param {import('./context.js').FlagContext} context
   * @param {string} name
   * @param {import('./mistakes.js').Warn} warn
   */
  evaluate(context, name, warn) {
    const variant = (this.#rules ??= this.#compile(warn.bind(null, name)))(context);
    return variant === undefined ? undefined : this.#answers.get(variant);
  }

  /** @param {(problem: string) => void} warn */
  #compile(warn) {
    try {
      return compileRules(this.#definition.targeting, this.#evaluators, warn);
    } catch {
      // Later versions of members can write logic of another form.
    }
    return () => undefined;
  }
}

class Definitions {
  /** @type {Map<string, Flag>} */
  flags = new Map();

  /** @param {any} json */
  constructor({ flagd, extended = {}, needs = {}, remote = [], disabled = [] }) {
    /**
     * The flags that only a member evaluates exactly.
     * @type {Set<string>}
     */
    this.remote = new Set(remote.filter((/** @type {string} */ name) => !Object.hasOwn(extended, name)));
    const disabledNames = new Set(disabled);
    for (const [name, flag] of Object.entries({ ...flagd.flags, ...extended })) {
      this.flags.set(name, new Flag(flag, flagd, needs[name]?.attributes, disabledNames.has(name)));
    }
  }
}

/**
 * Null for the plain document, which members and agents before version 0.2 send.
 * @param {{ text: string }} content
 */
function parseDefinitions({ text }) {
  const json = JSON.parse(text);
  if (json?.flagd === undefined) return null;
  if (json.flagd === null) {
    throw new InvalidDocument(
      namesOf(json.invalid ?? ''),
      'the definitions are invalid',
      'the document with the flags',
    );
  }
  return new Definitions(json);
}

module.exports = { Definitions, Flag, parseDefinitions };
