/** The operator `passes`: tests of one plain value, in the syntax of conditions. */
'use strict';

const { compareVersions, parseVersion } = require('./version.js');

/** @typedef {(value: any) => boolean} Test */

/** @type {Record<string, (one: number, other: number) => boolean>} */
const RELATIONS = {
  '<': (one, other) => one < other,
  '<=': (one, other) => one <= other,
  '=': (one, other) => one === other,
  '>=': (one, other) => one >= other,
  '>': (one, other) => one > other,
};

// JavaScript's own parsers accept more than members do.
const NUMBER = /^\p{White_Space}*([+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?)\p{White_Space}*$/u;
const CLOCK = String.raw`([01]\d|2[0-3]):([0-5]\d)`;
const TIME = new RegExp(
  String.raw`^(\d{4})-(\d\d)-(\d\d)[Tt ]${CLOCK}:([0-5]\d|60)(?:\.(\d+))?(?:[Zz]|([-+\u2212])${CLOCK})$`,
);
const [YEAR_0_MS, YEAR_10000_MS] = [-62_167_219_200_000, 253_402_300_800_000];

/**
 * All of the tests must hold. Fails for an unknown one.
 * @param {Record<string, unknown>} tests
 * @returns {Test}
 */
function compileTests(tests) {
  const each = Object.entries(tests).map(([name, argument]) => testOf(name, argument));
  return (value) => each.every((test) => test(value));
}

/**
 * @param {string} name
 * @param {any} argument
 * @returns {Test}
 */
function testOf(name, argument) {
  const holds = Object.hasOwn(RELATIONS, name) && RELATIONS[name];
  if (holds) return (value) => typeof value === 'number' && holds(value, argument);

  switch (name) {
    case 'exists':
      return (value) => (value !== null) === argument;
    case 'equals':
    case 'in': {
      const listed = new Set([argument].flat());
      return (value) => listed.has(value);
    }
    case 'contains':
      return (value) => typeof value === 'string' && value.includes(argument);
    case 'startsWith':
    case 'endsWith':
      return (value) => typeof value === 'string' && value[name](argument);

    case 'version': {
      const bounds = [...argument.matchAll(/([<=>]+)(\S+)/g)].map(([, sign, bound]) => versionTest(sign, bound));
      return (value) => bounds.every((test) => test(value));
    }
    case 'earlierThan':
    case 'laterThan': {
      const bound = unixMs(argument);
      return name === 'laterThan' ? (value) => unixMs(value) > bound : (value) => unixMs(value) < bound;
    }

    case 'some': {
      const inner = compileTests(argument);
      return (value) => (Array.isArray(value) ? value.some((one) => !Array.isArray(one) && inner(one)) : inner(value));
    }
    case 'asNumber': {
      const inner = compileTests(argument);
      return (value) => {
        const number = typeof value === 'string' ? Number(NUMBER.exec(value)?.[1]) : value;
        return Number.isFinite(number) && inner(number);
      };
    }
    default:
      throw new Error(`the test '${name}' is unknown`);
  }
}

/**
 * @param {string} relation
 * @param {string} text
 * @returns {Test}
 */
function versionTest(relation, text) {
  const [holds, bound] = [RELATIONS[relation], parseVersion(text)];
  if (!holds || !bound) throw new Error('the comparison of versions is unknown');
  return (value) => {
    const given = parseVersion(value);
    return given !== undefined && holds(compareVersions(given, bound), 0);
  };
}

/**
 * A time is a text of RFC 3339, or milliseconds since 1970. NaN for other values.
 * @param {unknown} value
 */
function unixMs(value) {
  const found = typeof value === 'string' && TIME.exec(value);
  if (!found) return typeof value === 'number' ? value : NaN;
  const [, year, month, day, hour, minute, second, fraction = '', sign, offsetHours = 0, offsetMinutes = 0] = found;

  // A day that does not exist ends up in another month.
  const date = new Date(0);
  const midnight = date.setUTCFullYear(Number(year), Number(month) - 1, Number(day));
  if (date.getUTCMonth() !== Number(month) - 1) return NaN;

  const offset = (Number(offsetHours) * 60 + Number(offsetMinutes)) * (sign === '+' ? 1 : -1);
  const seconds = (Number(hour) * 60 + Number(minute) - offset) * 60 + Number(second);
  const time = midnight + seconds * 1_000 + Number(fraction.slice(0, 3).padEnd(3, '0'));
  return time >= YEAR_0_MS && time < YEAR_10000_MS ? time : NaN;
}

module.exports = { RELATIONS, compileTests, versionTest };
