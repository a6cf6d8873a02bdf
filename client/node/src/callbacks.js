/** Calls of the program's callbacks, which can fail or hang. */
'use strict';

const { MeridianError } = require('./errors.js');
const { after } = require('./time.js');

const HANGING_MS = 10_000;

/**
 * @typedef {object} Caller
 * @property {string} name what has changed
 * @property {import('./settings.js').Logger | undefined} logger
 * @property {(trouble: MeridianError) => void} onHanging
 */

/**
 * Calls a callback and logs its failure. The result is a promise only if that of the callback is one, so that
 * synchronous callbacks have run when `Live.setLocal` returns.
 * @param {() => any} callback
 * @param {Caller} caller
 * @returns {MeridianError | undefined | Promise<MeridianError | undefined>} the failure
 */
function runCallback(callback, { name, logger, onHanging }) {
  const fail = (/** @type {any} */ error) => {
    const message = `a callback has thrown ${error?.constructor?.name ?? typeof error}`;
    logger?.error([`${name}: ${message}`, ...framesOf(error)].join('\n'));
    return new MeridianError(message, 'CALLBACK_FAILED');
  };
  let result;
  try {
    result = callback();
  } catch (error) {
    return fail(error);
  }
  if (typeof result?.then !== 'function') return undefined;
  const timer = after(HANGING_MS, () => {
    const message = `a callback has not returned within ${HANGING_MS / 1_000} s`;
    logger?.error(`${name}: ${message}; later changes wait for it`);
    onHanging(new MeridianError(message, 'CALLBACK_HANGS'));
  }).unref();
  return Promise.resolve(result)
    .then(() => undefined, fail)
    .finally(() => clearTimeout(timer));
}

/**
 * The stack of an error without its message, which can contain a value.
 * @param {any} error
 */
function framesOf(error) {
  const stack = typeof error?.stack === 'string' ? error.stack : '';
  const message = String(error?.message ?? '');
  const start = stack.indexOf(message);
  const lines = stack.slice(start < 0 ? 0 : start + message.length).split('\n');
  return lines.filter((/** @type {string} */ line) => line.startsWith('    at '));
}

module.exports = { runCallback };
