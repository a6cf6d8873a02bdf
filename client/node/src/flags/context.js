/** Contexts of evaluations, read as a member reads their JSON. */
'use strict';

const { isMap, isSet, isTypedArray } = require('node:util').types;

/**
 * The attributes of a user or request. `targetingKey` identifies the user. Dates count as their ISO text, sets as
 * lists, and maps as objects. The values are `any`, because TypeScript accepts an `interface` only then.
 * @typedef {{ targetingKey?: string | number | bigint | undefined, [attribute: string]: any }} FlagContext
 */

const TARGETING_KEY = 'targetingKey';
const DEPTH_MAX = 32;
const WHOLE_MAX = Number.MAX_SAFE_INTEGER;

/**
 * A value as JSON has it, without converting its parts. Undefined if JSON omits it.
 * @param {any} value
 * @returns {any}
 */
function plain(value) {
  switch (typeof value) {
    case 'string':
    case 'boolean':
      return value;
    case 'number':
      return Number.isFinite(value) ? value : null;
    case 'bigint':
      return Number(value);
    case 'object':
      return value === null || Array.isArray(value) ? value : plainObject(value);
    default:
      return undefined;
  }
}

/** @param {any} value */
function plainObject(value) {
  if (typeof value.toJSON === 'function') {
    // The JSON of decimal.js, big.js and Prisma's decimals is a text. A large one stays exact, because it can be an id.
    const isNumber = typeof value.toNumber === 'function' && !(Math.abs(Number(String(value))) > WHOLE_MAX);
    return isNumber ? plain(Number(value.toNumber())) : value.toJSON();
  }
  if (!(Symbol.iterator in value)) return value;
  if (isMap(value)) return Object.fromEntries(value);
  return isSet(value) || isTypedArray(value) ? [...value] : value;
}

/**
 * The user that a targeting key identifies, if any.
 * @param {unknown} given
 * @returns {string | undefined}
 */
function keyText(given) {
  if (typeof given === 'bigint') return String(given);
  const key = plain(given);
  return (typeof key === 'string' && key) || (Number.isSafeInteger(key) ? String(key) : undefined);
}

/**
 * The plain targeting key. A large BigInt is a text, because a number would be rounded.
 * @param {FlagContext} context
 */
function keyOf(context) {
  const key = partOf(context, TARGETING_KEY) ?? null;
  return typeof key === 'number' && !Number.isSafeInteger(key) ? (keyText(context.targetingKey) ?? key) : key;
}

/**
 * The names of the getters that the class of an object has. Models often keep their fields behind them.
 * @param {object} holder
 */
function gettersOf(holder) {
  const kind = Object.getPrototypeOf(holder);
  if (kind === null || Object.getPrototypeOf(kind) === null) return [];
  return Object.getOwnPropertyNames(kind).filter((name) => Object.getOwnPropertyDescriptor(kind, name)?.get);
}

/**
 * @param {any} holder
 * @param {string} name
 */
function partOf(holder, name) {
  if (typeof holder !== 'object' || holder === null) return undefined;
  if (Array.isArray(holder)) return /^\+?\d+$/.test(name) ? plain(holder[Number(name)]) : undefined;
  const exists = Object.hasOwn(holder, name) || (name in holder && gettersOf(holder).includes(name));
  return exists ? plain(holder[name]) : undefined;
}

/**
 * Returns a function that finds an attribute, or null. Dots lead into objects and lists, but an attribute whose own
 * name is the whole path has precedence.
 * @param {string} path
 * @returns {(context: FlagContext) => any}
 */
function finderOf(path) {
  if (path === TARGETING_KEY) return keyOf;
  const names = path.split('.');
  if (names.length === 1) return (context) => partOf(context, path) ?? null;
  return (context) => {
    const whole = partOf(context, path);
    return whole === undefined ? (names.reduce(partOf, context) ?? null) : whole;
  };
}

/**
 * A copy that JSON can express, and that later changes by the program do not affect. Fails for cycles.
 * @param {FlagContext} context
 * @returns {Record<string, unknown>}
 */
function jsonContext(context) {
  const given = plain(context) ?? {};
  const [copy, key] = [toJson(given, 0), keyOf(given)];
  return key === null ? copy : { ...copy, targetingKey: toJson(key, 1) };
}

/**
 * @param {any} value a plain value
 * @param {number} depth
 * @returns {any}
 */
function toJson(value, depth, isInGetter = false) {
  if (typeof value !== 'object' || value === null) return value;
  if (depth > DEPTH_MAX) throw new TypeError(`the context has more than ${DEPTH_MAX} levels, or contains itself`);
  const convert = (/** @type {unknown} */ part) => toJson(plain(part), depth + 1, isInGetter);
  if (Array.isArray(value)) return Array.from(value, (element) => convert(element) ?? null);

  const entries = Object.entries(value).map(([name, part]) => [name, convert(part)]);
  for (const name of gettersOf(value)) {
    try {
      entries.push([name, toJson(plain(value[name]), depth + 1, true)]);
    } catch (error) {
      // A getter that fails or leads back is omitted. Only the outermost one, so that the first cycle ends the search.
      if (isInGetter) throw error;
    }
  }
  return Object.fromEntries(entries.filter(([, part]) => part !== undefined));
}

module.exports = { TARGETING_KEY, finderOf, jsonContext, keyText, plain };
