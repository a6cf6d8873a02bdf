/** Checks of the options that programs pass. */
'use strict';

/**
 * Fails for unknown options, so that a misspelt one is not silently replaced by its default.
 * @param {string} call
 * @param {unknown} options
 * @param {readonly string[]} known
 */
function checkOptions(call, options, known) {
  const list = `the options are ${known.join(', ')}`;
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    throw new TypeError(`${call} expects an object with options; ${list}`);
  }
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown !== undefined) throw new TypeError(`${call} has no option '${unknown}'; ${list}`);
}

/**
 * Fails unless a value is a whole number of at least `least`.
 * @param {string} name
 * @param {number} value
 */
function checkWhole(name, value, least = 1) {
  if (!Number.isSafeInteger(value) || value < least) {
    throw new TypeError(`${name} must be a whole number of at least ${least}`);
  }
}

module.exports = { checkOptions, checkWhole };
