/** Limits the calls in flight. Further calls wait in the order of arrival, each within its deadline. */
'use strict';

const { closed, overloaded } = require('../errors.js');
const { after } = require('../time.js');

const WAITING_MAX = 65_536;
// A call that is admitted with less time would load a member and still fail. Under lasting
// overload, that would happen to every call.
const USEFUL_SHARE = 0.1;
const USEFUL_MS_MAX = 250;

class Admission {
  /** Why the last attempt of a call has failed; empty if a member has answered it. */
  trouble = '';
  #inFlight = 0;
  /** @type {Set<(error?: Error) => void>} */
  #waiting = new Set();
  // One iterator for all calls, because a new one would skip over all deleted entries again.
  #order = this.#waiting.values();
  #limit;

  /** @param {() => number} limit can change at any time */
  constructor(limit) {
    this.#limit = limit;
  }

  /** Takes a slot if one is free and no call waits. */
  tryEnter() {
    if (this.#waiting.size > 0 || this.#inFlight >= this.#limit()) return false;
    this.#inFlight += 1;
    return true;
  }

  /**
   * Waits for a slot after `tryEnter` has failed.
   * @param {number} leftMs
   * @param {AbortSignal} [signal]
   * @returns {Promise<void>}
   */
  enter(leftMs, signal) {
    if (signal?.aborted) return Promise.reject(closed());
    if (this.#waiting.size >= WAITING_MAX) {
      return Promise.reject(this.overloaded(`the call was not sent, because ${WAITING_MAX} calls already wait`));
    }

    const latest = performance.now() + leftMs - Math.min(leftMs * USEFUL_SHARE, USEFUL_MS_MAX);
    return new Promise((resolve, reject) => {
      const late = () => this.overloaded('the call was not sent, because its time ended while it waited');
      const end = (/** @type {Error | undefined} */ error = performance.now() > latest ? late() : undefined) => {
        this.#waiting.delete(end);
        clearTimeout(timer);
        signal?.removeEventListener('abort', abort);
        if (error) return reject(error);
        this.#inFlight += 1;
        resolve();
      };
      const abort = () => end(closed());
      const timer = after(Math.ceil(leftMs), () => end(late()));
      signal?.addEventListener('abort', abort);
      this.#waiting.add(end);
    });
  }

  /** Passes a slot on. */
  leave() {
    this.#inFlight -= 1;
    while (this.#waiting.size > 0 && this.#inFlight < this.#limit()) this.#order.next().value?.();
  }

  close() {
    for (const end of this.#waiting) end(closed());
  }

  /** @param {string} problem */
  overloaded(problem) {
    const limit = `this client has a limit of ${this.#limit()} calls in flight`;
    // During an outage the queue is only a symptom.
    if (this.trouble) return overloaded(`${problem}: ${limit}, and the members are failing them: ${this.trouble}`);
    return overloaded(`${problem}: ${limit}; make fewer calls at once, or raise timeoutMs`);
  }
}

module.exports = { Admission, WAITING_MAX };
