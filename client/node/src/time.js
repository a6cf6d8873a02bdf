/** Pauses and time limits. All use the monotonic clock. */
'use strict';

/** Node runs timers with a longer delay at once. */
const DELAY_MS_MAX = 2 ** 31 - 1;

/** Pauses between attempts: up to 25 ms, doubled up to 2 s, random. */
class Pauses {
  #limit = 25;

  next() {
    const limit = this.#limit;
    this.#limit = Math.min(limit * 2, 2_000);
    return limit * (0.25 + 0.75 * Math.random());
  }
}

/**
 * `setTimeout` for any delay.
 * @param {number} ms
 * @param {() => void} run
 */
function after(ms, run) {
  return setTimeout(run, Math.min(Math.max(ms, 0), DELAY_MS_MAX));
}

/**
 * Waits until the time has passed or the signal is aborted.
 * @param {number} ms
 * @param {AbortSignal} signal
 * @param {{ keepsRunning?: boolean }} [options] whether the pause keeps the program running
 * @returns {Promise<void>}
 */
function pause(ms, signal, { keepsRunning = false } = {}) {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      signal.removeEventListener('abort', end);
      resolve();
    };
    const timer = after(ms, end);
    if (!keepsRunning) timer.unref();
    signal.addEventListener('abort', end);
  });
}

/**
 * The result of a promise, or undefined if it takes longer. The program keeps running meanwhile.
 * @template T
 * @param {number} ms
 * @param {Promise<T>} promise
 * @returns {Promise<T | undefined>}
 */
function within(ms, promise) {
  return new Promise((resolve, reject) => {
    const timer = after(ms, () => resolve(undefined));
    promise.finally(() => clearTimeout(timer)).then(resolve, reject);
  });
}

/** A time limit for data from a socket. Data that has arrived while the program was blocked or frozen is in time. */
class Watchdog {
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  /** @type {NodeJS.Immediate | undefined} */
  #verdict;
  #keepsRunning;

  /** @param {{ keepsRunning?: boolean }} [options] whether the wait keeps the process running */
  constructor({ keepsRunning = false } = {}) {
    this.#keepsRunning = keepsRunning;
  }

  /**
   * Replaces the limit.
   * @param {number} ms
   * @param {() => void} onExpiry
   */
  expect(ms, onExpiry) {
    this.stop();
    // The event loop reads its sockets between timers and immediates.
    this.#timer = after(ms, () => (this.#verdict = setImmediate(onExpiry)));
    if (!this.#keepsRunning) this.#timer.unref();
  }

  stop() {
    clearTimeout(this.#timer);
    clearImmediate(this.#verdict);
  }
}

module.exports = { Pauses, Watchdog, after, pause, within };
