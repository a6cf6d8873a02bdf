/**
 * Evaluates the rules of a flag. This is no general JSON logic: it has the operators that members write, with the
 * arguments they write, and converts no types. For everything else, a member is asked.
 */
'use strict';

const { RELATIONS, compileTests, versionTest } = require('./conditions.js');
const { TARGETING_KEY, finderOf, keyText, plain } = require('./context.js');
const { hashText } = require('./hashing.js');
const { NO_KEY } = require('./mistakes.js');

/** @typedef {(attributes: unknown[]) => any} Expression */

/**
 * The variant that the rules choose: null if none applies, undefined if only a member knows.
 * @typedef {(context: import('./context.js').FlagContext) => string | null | undefined} Rules
 */

/**
 * Fails for an unknown operator.
 * @param {unknown} targeting
 * @param {Record<string, unknown>} evaluators the targets of `$ref`
 * @param {(problem: string) => void} warn
 * @returns {Rules}
 */
function compileRules(targeting, evaluators, warn) {
  /** @type {string[]} */
  const paths = [];
  const indexOf = (/** @type {string} */ path) => (paths.includes(path) ? paths.indexOf(path) : paths.push(path) - 1);

  /** @type {(logic: any) => Expression} */
  const compile = (logic) => {
    if (typeof logic !== 'object' || logic === null) return () => logic;
    const [[operator, operands] = ['', undefined]] = Object.entries(logic);
    if (operator === '$ref') return compile(evaluators[operands] ?? {});
    if (operator === 'passes') return passes(operands[0], indexOf(operands[0]), compileTests(operands[1]));
    if (operator !== 'var') return operation(operator, operands, compile);
    const index = indexOf(operands);
    return operands === TARGETING_KEY ? (found) => keyText(found[index]) ?? found[index] : (found) => found[index];
  };

  const variant = compile(targeting);
  const readers = paths.map((path) => readerOf(path, warn));
  return (context) => variant(readers.map((read) => read(context)));
}

/**
 * @param {string} path
 * @param {number} index
 * @param {import('./conditions.js').Test} test
 * @returns {Expression}
 */
function passes(path, index, test) {
  return (found) => {
    const value = found[index];
    return value !== null && (test(value) || (path === TARGETING_KEY && test(keyText(value) ?? value)));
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

  // The guard before a search is for other engines, and misses a list that begins with null.
  if (operator === 'and' && operands.length === 2 && operands[0]?.or && typeof operands[1]?.in?.[0] === 'string') {
    return compile(operands[1]);
  }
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
  if (operator === 'sem_ver') {
    const test = versionTest(second, third);
    return (found) => test(value(found));
  }

  if (typeof second === 'object' && second !== null) throw new Error(`'${operator}' needs a constant`);
  switch (operator) {
    case '!':
      return (found) => !value(found);
    case '!!':
      // Members write it only to ask whether there is a targeting key.
      return (found) => keyText(value(found)) !== undefined;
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
 * @param {(problem: string) => void} warn
 * @returns {(context: import('./context.js').FlagContext) => unknown}
 */
function readerOf(path, warn) {
  if (path === '$flagd.timestamp') return () => Math.floor(Date.now() / 1_000);
  const find = finderOf(path);
  const isKey = path === TARGETING_KEY;
  return (context) => {
    const value = find(context);
    if (isKey && keyText(value) === undefined) {
      warn(NO_KEY);
    } else if (typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER) {
      warn(`'${path}' is an integer above 2^53, which is rounded and identifies nobody; pass an id as text`);
    }
    return Array.isArray(value) ? Array.from(value, (element) => plain(element) ?? null) : value;
  };
}

module.exports = { compileRules };
