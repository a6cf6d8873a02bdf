/** Warnings about evaluations. A caller that gets its default sees no error, so mistakes would go unnoticed. */
'use strict';

/**
 * Reports a problem of a flag. The text has no values of the context.
 * @typedef {(flag: string, problem: string) => void} Warn
 */

const NO_KEY =
  'the context identifies no user; set `targetingKey`, in this spelling, to a text, a safe integer or a BigInt';
const WARNINGS_MAX = 100;

/**
 * Returns a function that logs the first problem of each flag.
 * @param {import('../session.js').Session} session
 * @param {string} place
 * @returns {Warn}
 */
function warningOnce(session, place) {
  const warned = new Set();
  return (flag, problem) => {
    if (warned.has(flag) || warned.size >= WARNINGS_MAX) return;
    warned.add(flag);
    session.logger.warn(`${place}: flag ${flag}: ${problem}`);
  };
}

module.exports = { NO_KEY, warningOnce };
