/**
 * The rules of a flag in `@openfeature/flagd-core`, OpenFeature's evaluator for flagd's logic.
 *
 * The evaluator reads attributes, versions and hashed texts differently than members do. So each such operand becomes
 * an input that is prepared for it:
 *
 *     {"var": "user.plan"}                               ->  {"var": "i0"}
 *     {"sem_ver": [{"var": "app"}, ..]}                  ->  {"sem_ver": [{"var": "i1"}, ..]}
 *     {"fractional": [{"cat": [.., SEED, UNIT]}, ..]}    ->  {"fractional": [{"var": "i2"}, ..]}
 *
 * A context for which no exact input exists, or with which the evaluator fails, is left to a member.
 */
'use strict';

const { finderOf, plain } = require('./context.js');

/** @typedef {import('./context.js').FlagContext} FlagContext */
/** @typedef {(context: FlagContext) => unknown} Input */
/** @typedef {{ FeatureFlag: any, hashesCbor: boolean }} Engine */

/**
 * The variant that the rules choose: null if none applies, undefined if only a member knows.
 * @typedef {(context: FlagContext) => string | null | undefined} Rules
 */

const INEXACT = Symbol('inexact');
const SILENT = { debug() {}, info() {}, warn() {}, error() {} };
const NUMBER = '(?:0|[1-9]\\d*)';
const PRERELEASE = `(?:${NUMBER}|\\d*[A-Za-z-][\\dA-Za-z-]*)`;
const SUFFIXES = `(?:-${PRERELEASE}(?:\\.${PRERELEASE})*)?(?:\\+[\\dA-Za-z-]+(?:\\.[\\dA-Za-z-]+)*)?`;
/** The versions that members accept. */
const VERSION = new RegExp(`^[vV]?${NUMBER}(?:\\.${NUMBER}(?:\\.${NUMBER}${SUFFIXES})?)?$`);
const VERSION_LENGTH_MAX = 200;

/** @type {Engine | null | undefined} */
let loaded;

/** The evaluator, or null if it is not installed. */
function loadEngine() {
  if (loaded !== undefined) return loaded;
  try {
    const { FeatureFlag } = require('@openfeature/flagd-core');
    // This text falls into the first half unless the evaluator hashes its CBOR, as `fractional-v3` does.
    const probe = featureFlag(FeatureFlag, { fractional: ['aa', ['text'], ['cbor']] }, ['text', 'cbor']);
    const { variant } = probe.evaluate({});
    loaded = variant === undefined ? null : { FeatureFlag, hashesCbor: variant === 'cbor' };
  } catch {
    loaded = null;
  }
  return loaded;
}

/**
 * Unlike `FlagdCore`, this class validates no schema, and compiles only the flags that are used.
 * @param {any} FeatureFlag
 * @param {unknown} targeting
 * @param {string[]} variants
 */
function featureFlag(FeatureFlag, targeting, variants) {
  const flag = { state: 'ENABLED', variants: Object.fromEntries(variants.map((name) => [name, true])) };
  // Not enumerable, because the constructor computes a checksum of all fields, which takes long for large segments.
  return new FeatureFlag('flag', Object.defineProperty(flag, 'targeting', { value: targeting }), SILENT);
}

/**
 * @param {Engine} engine
 * @param {{ targeting?: unknown, variants: Record<string, unknown> }} flag
 * @param {Record<string, unknown>} evaluators the targets of `$ref`
 * @returns {Rules}
 */
function compileRules(engine, { targeting, variants }, evaluators) {
  const rewriter = new Rewriter(engine, evaluators);
  const compiled = featureFlag(engine.FeatureFlag, rewriter.rewrite(targeting), Object.keys(variants));
  const inputs = [...rewriter.inputs.values()];
  return (context) => {
    /** @type {Record<string, unknown>} */
    const values = {};
    for (const { name, read } of inputs) {
      const value = read(context);
      if (value === INEXACT) return undefined;
      values[name] = value;
    }
    const { variant = null, errorCode } = compiled.evaluate(values);
    return errorCode ? undefined : variant;
  };
}

/** Replaces references by their targets, and operands by inputs. */
class Rewriter {
  /** @type {Map<string, { name: string, read: Input }>} */
  inputs = new Map();
  #engine;
  #evaluators;

  /**
   * @param {Engine} engine
   * @param {Record<string, unknown>} evaluators
   */
  constructor(engine, evaluators) {
    this.#engine = engine;
    this.#evaluators = evaluators;
  }

  /**
   * @param {any} logic
   * @returns {unknown}
   */
  rewrite(logic) {
    if (typeof logic !== 'object' || logic === null) return logic;
    if (Array.isArray(logic)) return logic.map((part) => this.rewrite(part));
    const [[operator, operands] = ['', undefined]] = Object.entries(logic);
    if (operator === '$ref') return this.rewrite(this.#evaluators[operands]);
    if (operator === 'var') {
      return operands.startsWith('$flagd.') ? logic : this.#input(['value', operands], valueInput(operands));
    }
    if (operator === 'sem_ver') {
      const [{ var: path }, ...rest] = operands;
      return { sem_ver: [this.#input(['version', path], versionInput(path)), ...rest] };
    }
    if (operator === 'fractional') {
      const [{ cat }, ...parts] = operands;
      const [seed, { var: path }] = cat.slice(-2);
      return { fractional: [this.#input(['unit', path, seed], unitInput(path, seed, this.#engine)), ...parts] };
    }
    return { [operator]: this.rewrite(operands) };
  }

  /**
   * @param {string[]} identity
   * @param {Input} read
   */
  #input(identity, read) {
    const key = JSON.stringify(identity);
    const input = this.inputs.get(key) ?? { name: `i${this.inputs.size}`, read };
    this.inputs.set(key, input);
    return { var: input.name };
  }
}

/**
 * @param {string} path
 * @returns {Input}
 */
function valueInput(path) {
  const find = finderOf(path);
  // The logic expects text there, whereas members also take a number for a key.
  const isKey = path === 'targetingKey';
  return (context) => {
    const value = find(context);
    if (typeof value === 'string' || value === null) return value;
    if (isKey) return INEXACT;
    if (!Array.isArray(value)) return value;
    const elements = value.map(plain);
    // The logic recognises a list by its first element.
    return elements.length > 1 && (elements[0] ?? null) === null ? INEXACT : elements;
  };
}

/**
 * @param {string} path
 * @returns {Input}
 */
function versionInput(path) {
  const find = finderOf(path);
  return (context) => {
    const value = find(context);
    if (typeof value !== 'string') return '';
    if (value.length > VERSION_LENGTH_MAX || /\d{16}/.test(value)) return INEXACT;
    return VERSION.test(value) ? value : '';
  };
}

/**
 * The text that is hashed. The logic only uses it if the attribute identifies a unit.
 * @param {string} path
 * @param {string} seed
 * @param {Engine} engine
 * @returns {Input}
 */
function unitInput(path, seed, { hashesCbor }) {
  const find = finderOf(path);
  return (context) => {
    const unit = find(context);
    if (typeof unit !== 'string' && typeof unit !== 'number') return '';
    return hashesCbor ? seed + unit : cborOf(seed + unit);
  };
}

/**
 * The CBOR of a text, with one character for each byte: the evaluator hashes such characters as bytes.
 * @param {string} text
 */
function cborOf(text) {
  const bytes = /[\u0080-\uffff]/.test(text) ? Buffer.from(text).toString('latin1') : text;
  const { length } = bytes;
  if (length < 24) return String.fromCharCode(0x60 + length) + bytes;
  if (length < 0x100) return String.fromCharCode(0x78, length) + bytes;
  return length < 0x10000 ? String.fromCharCode(0x79, length >> 8, length & 0xff) + bytes : INEXACT;
}

module.exports = { compileRules, loadEngine };
