/**
 * Evaluates the rules of a flag. This is no general JSON logic: it has the operators that members write, with the
 * arguments they write, and converts no types. For everything else, a member is asked.
 */
'use strict';

const { finderOf, plain } = require('./context.js');
const { hashText } = require('./hashing.js');
const { compareVersions, parseVersion } = require('./version.js');

/** @typedef {(attributes: unknown[]) => any} Expression */

/**
 * The variant that the rules choose: null if none applies, undefined if only a member knows.
 * @typedef {(context: import('./context.js').FlagContext) => string | null | undefined} Rules
 */

const INEXACT = Symbol('inexact');

/** @type {Record<string, (one: number, other: number) => boolean>} */
const RELATIONS = {
  '<': (one, other) => one < other,
  '<=': (one, other) => one <= other,
  '=': (one, other) => one === other,
  '>=': (one, other) => one >= other,
  '>': (one, other) => one > other,
};

/**
 * Fails for an unknown operator.
 * @param {unknown} targeting
 * @param {Record<string, unknown>} evaluators the targets of `$ref`
 * @returns {Rules}
 */
function compileRules(targeting, evaluators) {
  /** @type {string[]} */
  const paths = [];
  /** @type {(logic: any) => Expression} */
  const compile = (logic) => {
    if (typeof logic !== 'object' || logic === null) return () => logic;
    const [[operator, operands] = ['', undefined]] = Object.entries(logic);
    if (operator === '$ref') return compile(evaluators[operands] ?? {});
    if (operator !== 'var') return operation(operator, operands, compile);
    const index = paths.includes(operands) ? paths.indexOf(operands) : paths.push(operands) - 1;
    return (attributes) => attributes[index];
  };
  const variant = compile(targeting);
  const readers = paths.map(readerOf);
  return (context) => {
    const attributes = readers.map((read) => read(context));
    return attributes.includes(INEXACT) ? undefined : variant(attributes);
  };
}

/**
 * @param {string} operator
 * @param {any[]} operands
 * @param {(logic: any) => Expression} compile
 * @returns {Expression}
 */
function operation(operator, operands, compile) {
  const holds = Object.hasOwn(RELATIONS, operator) && RELATIONS[operator];
  if (holds) return order(holds, operands.map(compile));
  if (['if', 'and', 'or', 'cat'].includes(operator)) {
    const parts = operands.map(compile);
    if (operator === 'if') return branches(parts);
    if (operator === 'and') return (found) => parts.every((part) => part(found));
    if (operator === 'or') return (found) => parts.some((part) => part(found));
    return (found) => parts.reduce((text, part) => text + part(found), '');
  }
  const [first, second, third] = operands;
  if (operator === 'in' && typeof first === 'string') {
    const whole = compile(second);
    return (found) => {
      const searched = whole(found);
      return (typeof searched === 'string' || Array.isArray(searched)) && searched.includes(first);
    };
  }
  const value = compile(first);
  if (operator === 'fractional') return fractional(value, operands.slice(1));
  if (operator === 'in' && Array.isArray(second)) {
    const listed = new Set(second);
    return (found) => listed.has(value(found));
  }
  if (operator === 'sem_ver') return version(value, second, third);
  if (typeof second === 'object' && second !== null) throw new Error(`'${operator}' needs a constant`);
  switch (operator) {
    case '!':
      return (found) => !value(found);
    case '!!':
      return (found) => Boolean(value(found));
    case '===':
      return (found) => value(found) === second;
    case '!==':
      return (found) => value(found) !== second;
    case '%':
      return (found) => (typeof value(found) === 'number' ? value(found) % second : null);
    case 'starts_with':
      return (found) => typeof value(found) === 'string' && value(found).startsWith(second);
    case 'ends_with':
      return (found) => typeof value(found) === 'string' && value(found).endsWith(second);
    default:
      throw new Error(`the operator '${operator}' is unknown`);
  }
}

/**
 * @param {Expression[]} parts conditions with their results, and optionally a last result
 * @returns {Expression}
 */
function branches(parts) {
  return (found) => {
    let at = 0;
    while (at + 1 < parts.length && !parts[at]?.(found)) at += 2;
    return parts[at + 1 < parts.length ? at + 1 : at]?.(found) ?? null;
  };
}

/**
 * @param {(one: number, other: number) => boolean} holds
 * @param {Expression[]} parts
 * @returns {Expression}
 */
function order(holds, parts) {
  return (found) => {
    const numbers = parts.map((part) => part(found));
    return numbers.every((one, at) => typeof one === 'number' && (at === 0 || holds(numbers[at - 1], one)));
  };
}

/**
 * @param {Expression} value
 * @param {string} relation
 * @param {string} text
 * @returns {Expression}
 */
function version(value, relation, text) {
  const [holds, bound] = [RELATIONS[relation], parseVersion(text)];
  if (!holds || !bound) throw new Error('the comparison of versions is unknown');
  return (found) => {
    const given = parseVersion(value(found));
    return given !== undefined && holds(compareVersions(given, bound), 0);
  };
}

/**
 * @param {Expression} unit
 * @param {[string, number][]} parts names with their weights
 * @returns {Expression}
 */
function fractional(unit, parts) {
  let total = 0;
  const ends = parts.map(([name, weight]) => ({ name, end: (total += weight) }));
  return (found) => {
    const hash = hashText(unit(found));
    // In two halves, because the product can exceed 53 bits.
    const place = Math.floor(((hash >>> 16) * total + Math.floor(((hash & 0xffff) * total) / 0x10000)) / 0x10000);
    return ends.find(({ end }) => place < end)?.name;
  };
}

/**
 * @param {string} path
 * @returns {(context: import('./context.js').FlagContext) => unknown}
 */
function readerOf(path) {
  if (path === '$flagd.timestamp') return () => Math.floor(Date.now() / 1_000);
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

module.exports = { compileRules };
