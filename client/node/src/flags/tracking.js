/** Events for experiments, which are sent in batches. */
'use strict';

const { randomUUID } = require('node:crypto');

const { jsonOf } = require('../connection/answer.js');
const { asMeridianError } = require('../errors.js');
const { after } = require('../time.js');
const { jsonContext, plain } = require('./context.js');

const DELAY_MS = 1_000;
const TIMEOUT_MS = 2_000;
const WAITING_BYTES_MAX = 64 << 20;
// Members accept requests of 1 MiB.
const BATCH_BYTES_MAX = 256 << 10;

/**
 * JSON would make it null, which counts as 1.
 * @param {{ value?: unknown } | undefined} details
 */
const hasNonFiniteValue = (details) => details?.value !== null && plain(details?.value) === null;

class Tracking {
  #session;
  #path;
  /** @type {{ event: object, bytes: number }[]} */
  #waiting = [];
  #bytes = 0;
  #dropped = 0;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #sending = Promise.resolve(true);
  #isWarned = false;

  /**
   * @param {import('../session.js').Session} session
   * @param {string | undefined} path for events; undefined without an environment
   */
  constructor(session, path) {
    this.#session = session;
    this.#path = path;
  }

  /** @param {{ name?: string, flag?: string, variant?: string, context: import('./context.js').FlagContext, details?: object }} given */
  add(given) {
    const context = jsonContext(given.context);
    // With the id, members recognise an event that is sent again.
    const event = jsonContext({ ...given, context, id: randomUUID(), timestamp: Date.now() });
    const bytes = Buffer.byteLength(JSON.stringify(event));
    if (this.#path === undefined) this.#warn('they need the option `environment` of `config`');
    else if (hasNonFiniteValue(given.details)) this.#warn('the value is not a finite number');
    else if (this.#session.isClosed) this.#warn('the client is closed');
    else if (this.#bytes + bytes > WAITING_BYTES_MAX) this.#dropped += 1;
    else {
      this.#waiting.push({ event, bytes });
      this.#bytes += bytes;
      this.#schedule();
    }
  }

  /** Returns false if events still wait for a member. */
  flush() {
    return (this.#sending = this.#sending.then(() => this.#sendAll()));
  }

  /** The requests for all events that no member has confirmed. */
  lastCalls() {
    this.#logDropped();
    return this.#batches().map((events) => this.#call(events));
  }

  #batches() {
    /** @type {object[][]} */
    const batches = [];
    let room = 0;
    for (const { event, bytes } of this.#waiting) {
      if (bytes > room) {
        batches.push([]);
        room = BATCH_BYTES_MAX;
      }
      batches.at(-1)?.push(event);
      room -= bytes;
    }
    return batches;
  }

  /** @param {object[]} events */
  #call(events) {
    return { method: 'POST', path: this.#path ?? '', body: { events }, timeoutMs: TIMEOUT_MS };
  }

  #schedule() {
    if (!this.#session.isClosed) this.#timer ??= after(DELAY_MS, () => void this.flush()).unref();
  }

  async #sendAll() {
    clearTimeout(this.#timer);
    let isSent = true;
    for (const batch of this.#batches()) {
      isSent = await this.#send(batch);
      if (!isSent) break;
      for (const sent of this.#waiting.splice(0, batch.length)) this.#bytes -= sent.bytes;
    }

    this.#logDropped();
    if (!isSent && this.#session.isClosed) this.#logLoss(this.#waiting.length, 'the client is closed; await `flush` earlier');
    this.#timer = undefined;
    if (this.#waiting.length > 0) this.#schedule();
    return isSent;
  }

  /**
   * Returns false if the events should be sent again later.
   * @param {object[]} events
   */
  async #send(events) {
    try {
      const outcomes = jsonOf((await this.#session.members.request(this.#call(events))).text);
      if (outcomes?.invalid > 0) this.#logLoss(outcomes.invalid, outcomes.errorDetails);
      this.#isWarned = false;
    } catch (caught) {
      const error = asMeridianError(caught);
      if (error.isUnavailable) return false;
      this.#warn(error.message);
    }
    return true;
  }

  #logDropped() {
    if (this.#dropped > 0) this.#logLoss(this.#dropped, 'too many were waiting for a member; await `flush` regularly');
    this.#dropped = 0;
  }

  /**
   * @param {number} count
   * @param {string} reason
   */
  #logLoss(count, reason) {
    this.#session.logger.warn(`${count} events for experiments are lost: ${reason}`);
  }

  /** @param {string} reason */
  #warn(reason) {
    if (!this.#isWarned) this.#session.logger.warn(`events for experiments are lost: ${reason}`);
    this.#isWarned = true;
  }
}

module.exports = { Tracking };
