/** Keeps a stream open: opens it again after each end, with growing pauses. Feeds and live maps use it. */
'use strict';

const { asMeridianError, unavailable } = require('../errors.js');
const { Pauses, after, pause } = require('../time.js');
const { requestedPause } = require('./rotation.js');

/** @typedef {import('../errors.js').MeridianError} MeridianError */

/**
 * @typedef {object} Followed
 * @property {() => Promise<void>} [gather] waits before a stream is opened
 * @property {(signal: AbortSignal, failures: number) => Promise<never>} follow reads one stream to its end
 * @property {(error: MeridianError) => void} lost another attempt has not helped, or will not
 */

const PERMANENT_PAUSE_MS = 5_000;
const RESTART_MS = 1_000;
// How long a stream must work until the next pause is short again.
const LASTING_MS = 5_000;
// How long the next attempt may take before a broken stream counts as lost.
const GRACE_MS = 2_000;
/** Ends a stream although nothing has failed. */
const MOVED = unavailable('the stream moves to a nearer or more current member');

class StreamLoop {
  #followed;
  #members;
  #abort = new AbortController();
  #isClosed = false;
  #pauses = new Pauses();
  /** Streams that have failed since one has worked. */
  #failures = 0;
  /** Streams that have ended since one has lasted. */
  #ends = 0;
  #hasNewToken = false;
  /** @type {number | undefined} */
  #worksSince;
  /** @type {NodeJS.Timeout | undefined} */
  #grace;
  /** @type {Promise<void> | undefined} */
  #running;

  /**
   * @param {number} members their number
   * @param {Followed} followed
   */
  constructor(members, followed) {
    this.#members = members;
    this.#followed = followed;
  }

  /** Ends the present stream or pause, and opens a new stream. */
  open() {
    this.#abort.abort();
    this.#running ??= this.#run();
  }

  /** The member has delivered something on the present stream. */
  working() {
    this.#worksSince ??= performance.now();
    this.#failures = 0;
    this.#hasNewToken = false;
    clearTimeout(this.#grace);
  }

  async close() {
    this.#isClosed = true;
    this.#abort.abort();
    clearTimeout(this.#grace);
    await this.#running;
  }

  async #run() {
    while (!this.#isClosed) {
      try {
        await this.#keepOpen();
      } catch (error) {
        // Not through the logger of the program, which may be the cause. The message can contain a value.
        process.emitWarning(`meridian: a stream starts again after an unexpected ${Object(error).name}`);
        if (!this.#isClosed) this.#abort = new AbortController();
        await pause(RESTART_MS, this.#abort.signal);
      }
    }
  }

  async #keepOpen() {
    while (!this.#isClosed) {
      await this.#followed.gather?.();
      if (this.#isClosed) return;
      this.#abort = new AbortController();
      const { signal } = this.#abort;
      const error = await this.#followed.follow(signal, this.#failures).catch(asMeridianError);
      if (this.#worksSince !== undefined && performance.now() - this.#worksSince >= LASTING_MS) {
        this.#pauses = new Pauses();
        this.#ends = 0;
      }
      this.#worksSince = undefined;
      if (!signal.aborted && error !== MOVED) await pause(this.#noteFailure(error), signal);
    }
  }

  /**
   * Returns the pause before the next attempt.
   * @param {MeridianError} error
   */
  #noteFailure(error) {
    if (error.status === 401 && !this.#hasNewToken) {
      // The file with the token may have been replaced.
      this.#hasNewToken = true;
      return 0;
    }
    this.#failures += 1;
    this.#ends += 1;
    clearTimeout(this.#grace);
    // The first failure ends a stream that worked; another member may answer at once.
    if (this.#failures > 1 || !error.isUnavailable) this.#followed.lost(error);
    else this.#grace = after(GRACE_MS, () => this.#followed.lost(error)).unref();
    if (!error.isUnavailable) return PERMANENT_PAUSE_MS * (0.5 + Math.random());
    // After 503, other members need not wait.
    const requested = error.status === 429 || this.#ends >= this.#members ? requestedPause(error) : 0;
    return requested + (this.#ends > this.#members ? this.#pauses.next() : 10);
  }
}

module.exports = { MOVED, StreamLoop };
