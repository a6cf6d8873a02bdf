/** The receiving side of one request: its time limits, and its answer or the lines of its stream. */
'use strict';

const { MeridianError } = require('../errors.js');
const { Watchdog } = require('../time.js');

/** @typedef {import('./answer.js').Answer} Answer */
/** @typedef {import('./answer.js').Headers} Headers */
/** @typedef {{ headMs: number, totalMs: number }} Limits */

/**
 * @typedef {object} LineReader
 * @property {number} silenceMs the connection is dead after this time without data
 * @property {() => void} [onData]
 * @property {(line: string) => void} onLine
 */

/** @typedef {(status: number, headers: Headers) => LineReader | undefined} StreamOpener */

const TEXT_LENGTH_MAX = 256 << 20;
const MESSAGE_TOO_LARGE = 'MESSAGE_TOO_LARGE';

class Exchange {
  isDone = false;
  #sentAt = performance.now();
  #watchdog;
  #totalMs;
  #signal;
  #openStream;
  /** @type {(answer: Answer | undefined) => void} */
  #resolve = () => {};
  /** @type {(error: unknown) => void} */
  #reject = () => {};
  /** @type {import('./pool.js').Cancel | undefined} */
  #cancel;
  /** @type {LineReader | undefined} */
  #reader;
  #status = 0;
  /** @type {Headers} */
  #headers = {};
  #text = '';

  /**
   * @param {Limits} limits
   * @param {AbortSignal} [signal]
   * @param {StreamOpener} [openStream]
   */
  constructor({ headMs, totalMs }, signal, openStream) {
    this.#totalMs = totalMs;
    this.#signal = signal;
    this.#openStream = openStream;
    this.isStream = openStream !== undefined;
    /** @type {Promise<Answer | undefined>} */
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });

    // A process that only follows streams can end.
    this.#watchdog = new Watchdog({ keepsRunning: !this.isStream });
    this.#expect(headMs);
    signal?.addEventListener('abort', this);
    if (signal?.aborted) this.handleEvent();
  }

  /** The listener of the signal. */
  handleEvent() {
    this.onError(new Error(this.#signal?.reason?.message ?? 'the request was aborted'));
  }

  /** @param {import('./pool.js').Cancel} cancel */
  onSent(cancel) {
    this.#cancel = cancel;
  }

  /**
   * @param {number} status
   * @param {Headers} headers
   * @param {import('node:stream').Readable} body
   */
  onResponse(status, headers, body) {
    if (this.isDone) return;
    this.#status = status;
    this.#headers = headers;
    try {
      this.#reader = this.#openStream?.(status, headers);
    } catch (error) {
      this.onError(error);
    }
    if (this.isDone) return;

    // A large document on a slow network needs longer than the answer of another member.
    this.#expect(this.#reader?.silenceMs ?? this.#sentAt + this.#totalMs - performance.now());
    body.setEncoding('utf8').on('data', (part) => this.#receive(part));
  }

  onEnd() {
    this.#finish();
    const answer = { status: this.#status, headers: this.#headers, text: this.#text, sentAt: this.#sentAt };
    this.#resolve(this.#reader ? undefined : answer);
  }

  /** @param {unknown} error */
  onError(error, isTimeout = false) {
    if (this.isDone) return;
    this.#finish();
    this.#reject(error);
    this.#cancel?.(isTimeout);
  }

  #finish() {
    this.isDone = true;
    this.#watchdog.stop();
    this.#signal?.removeEventListener('abort', this);
  }

  /** @param {number} ms */
  #expect(ms) {
    this.#watchdog.expect(ms, () => {
      const problem = this.#reader ? 'the connection is silent' : `no answer within ${Math.round(ms)} ms`;
      this.onError(Object.assign(new Error(problem), { isTimeout: true }), true);
    });
  }

  /** @param {string} part */
  #receive(part) {
    if (this.isDone) return;
    try {
      if (this.#reader) this.#passLines(part, this.#reader);
      else this.#text += part;
      if (this.#text.length <= TEXT_LENGTH_MAX) return;

      const problem = `the answer is larger than this client's limit of ${TEXT_LENGTH_MAX >> 20} MiB`;
      if (this.#reader) throw new Error(problem);
      throw new MeridianError(`${problem}: read fewer keys at once`, MESSAGE_TOO_LARGE);
    } catch (error) {
      this.onError(error);
    }
  }

  /**
   * Passes the complete lines on, and keeps the beginning of the next one.
   * @param {string} part
   * @param {LineReader} reader
   */
  #passLines(part, reader) {
    this.#expect(reader.silenceMs);
    reader.onData?.();

    const lines = part.split('\n');
    lines[0] = this.#text + lines[0];
    this.#text = lines.pop() ?? '';
    for (const line of lines) if (!this.isDone) reader.onLine(line);
  }
}

module.exports = { MESSAGE_TOO_LARGE, Exchange };
