/** Semantic versions as members read them: `v1.2` is `1.2.0`, and `1.2-rc1` is no version. */
'use strict';

/** @typedef {{ numbers: string[], prerelease: string[] | undefined }} Version numbers stay texts, as they have 64 bits */

const NUMBER = '(0|[1-9]\\d*)';
const NAME = '(?:0|[1-9]\\d*|\\d*[A-Za-z-][\\dA-Za-z-]*)';
const SUFFIXES = `(?:-(${NAME}(?:\\.${NAME})*))?(?:\\+[\\dA-Za-z-]+(?:\\.[\\dA-Za-z-]+)*)?`;
const VERSION = new RegExp(`^[vV]?${NUMBER}(?:\\.${NUMBER}(?:\\.${NUMBER}${SUFFIXES})?)?$`);
const NUMBER_MAX = '18446744073709551615';

/**
 * @param {unknown} text
 * @returns {Version | undefined}
 */
function parseVersion(text) {
  const found = typeof text === 'string' && VERSION.exec(text);
  if (!found) return undefined;
  const numbers = [found[1] ?? '0', found[2] ?? '0', found[3] ?? '0'];
  if (numbers.some((number) => compareNumbers(number, NUMBER_MAX) > 0)) return undefined;
  return { numbers, prerelease: found[4]?.split('.') };
}

/**
 * Negative if the first version is the earlier one.
 * @param {Version} one
 * @param {Version} other
 */
function compareVersions(one, other) {
  const order = compareLists(one.numbers, other.numbers, compareNumbers);
  if (order !== 0) return order;
  if (one.prerelease && other.prerelease) return compareLists(one.prerelease, other.prerelease, compareNames);
  return Number(!one.prerelease) - Number(!other.prerelease);
}

/** @typedef {(one: string, other: string) => number} Comparison */

/** @type {(one: string[], other: string[], compare: Comparison) => number} */
function compareLists(one, other, compare) {
  for (let at = 0; at < one.length && at < other.length; at += 1) {
    const order = compare(one[at] ?? '', other[at] ?? '');
    if (order !== 0) return order;
  }
  return one.length - other.length;
}

/** @type {Comparison} */
function compareNumbers(one, other) {
  return one.length - other.length || Number(one > other) - Number(one < other);
}

/** @type {Comparison} */
function compareNames(one, other) {
  const [isText, isOtherText] = [/\D/.test(one), /\D/.test(other)];
  if (!isText && !isOtherText) return compareNumbers(one, other);
  return Number(isText) - Number(isOtherText) || Number(one > other) - Number(one < other);
}

module.exports = { compareVersions, parseVersion };
