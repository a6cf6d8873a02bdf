/** Contexts of evaluations, read as a member reads their JSON. */
'use strict';

/**
 * The attributes of a user or request. `targetingKey` identifies the user. Dates count as their ISO text.
 * @typedef {{ targetingKey?: string | undefined, [attribute: string]: unknown }} FlagContext
 */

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
      return typeof value?.toJSON === 'function' ? value.toJSON() : value;
    default:
      return undefined;
  }
}

/**
 * @param {any} holder
 * @param {string} name
 */
function partOf(holder, name) {
  if (typeof holder !== 'object' || holder === null) return undefined;
  if (Array.isArray(holder)) return /^\+?\d+$/.test(name) ? plain(holder[Number(name)]) : undefined;
  return Object.hasOwn(holder, name) ? plain(holder[name]) : undefined;
}

/**
 * Returns a function that finds an attribute, or null. Dots lead into objects and lists, but an attribute whose own
 * name is the whole path has precedence.
 * @param {string} path
 * @returns {(context: FlagContext) => any}
 */
function finderOf(path) {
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
  return JSON.parse(JSON.stringify(context ?? {}, (_, value) => (typeof value === 'bigint' ? Number(value) : value)));
}

module.exports = { finderOf, jsonContext, plain };
