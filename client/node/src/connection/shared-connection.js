/** An HTTP/2 connection, which calls and streams share. It never keeps the process running. */
'use strict';

const http2 = require('node:http2');

/** @typedef {import('./pool.js').Message} Message */
/** @typedef {import('./pool.js').Receiver} Receiver */

const STREAM_WINDOW_BYTES = 4 << 20;
const CONNECTION_WINDOW_BYTES = 16 << 20;
// The limit of streams until the peer has sent its own; the least that RFC 9113 recommends.
const ASSUMED_STREAMS_MAX = 100;
// Node counts unsent requests, and would reset streams beyond 10 MB. Admission limits them already.
const SESSION_MEGABYTES_MAX = 1 << 20;
// Stream ids have 31 bits, and a client uses every second one.
const REQUESTS_MAX = 1e9;

class SharedConnection {
  #socket;
  #session;
  #streamsMax = ASSUMED_STREAMS_MAX;
  #active = 0;
  #requests = 0;
  #hasAnswered = false;
  /** After a timeout, until the peer answers a ping. */
  #isSuspect = false;
  #isRetired = false;

  /**
   * @param {import('./endpoint.js').Endpoint} endpoint
   * @param {import('node:net').Socket} socket
   */
  constructor(endpoint, socket) {
    this.#socket = socket;
    this.#session = http2.connect(new URL(endpoint.name).origin, {
      createConnection: () => socket,
      maxSessionMemory: SESSION_MEGABYTES_MAX,
      settings: { enablePush: false, initialWindowSize: STREAM_WINDOW_BYTES },
    });
    this.#session
      .once('connect', () => this.isClosed || this.#session.setLocalWindowSize(CONNECTION_WINDOW_BYTES))
      .on('remoteSettings', ({ maxConcurrentStreams = Infinity }) => (this.#streamsMax = maxConcurrentStreams))
      .on('goaway', () => this.retire())
      // Each open stream reports the error.
      .on('error', () => this.close());
  }

  get isClosed() {
    return this.#session.destroyed || this.#socket.destroyed;
  }

  /** Whether new requests may use the connection when it has room. */
  get isUsable() {
    return !this.#isSuspect && !this.#isRetired && !this.isClosed;
  }

  get hasRoom() {
    return this.#active < this.#streamsMax;
  }

  get isIdle() {
    return this.#active === 0;
  }

  /** Closes the connection when its requests have ended. */
  retire() {
    this.#isRetired = true;
    if (this.isIdle) this.close();
  }

  close() {
    this.#session.destroy();
    // The session alone would wait until a frozen peer has read everything.
    this.#socket.destroy();
  }

  /**
   * @param {Message} message
   * @param {Receiver} receiver
   * @returns {import('./pool.js').Cancel}
   */
  send({ method, path, headers, content }, receiver) {
    const stream = this.#session.request({ ':method': method, ':path': path, ...headers }, { endStream: !content });
    const isReused = this.#hasAnswered;
    let [hasResponse, hasEnded] = [false, false];
    this.#active += 1;
    if (++this.#requests >= REQUESTS_MAX) this.retire();

    const fail = (/** @type {Error} */ error) => {
      const wasIdle = isReused && !hasResponse && (this.isClosed || this.#session.closed);
      receiver.onError(Object.assign(new Error(error.message), { wasIdle }));
    };
    stream.on('response', (found) => {
      hasResponse = this.#hasAnswered = true;
      receiver.onResponse(found[':status'] ?? 0, found, stream);
    });
    stream.on('end', () => {
      // Node also ends a stream that was reset or has lost its connection.
      hasEnded = hasResponse && !stream.rstCode && !this.#session.destroyed;
      if (!hasEnded) return;
      // Not only at `close`, which comes after the caller's next request.
      this.#active -= 1;
      receiver.onEnd();
    });
    stream.on('error', fail);
    stream.on('close', () => {
      if (!hasEnded) {
        this.#active -= 1;
        fail(new Error('the connection was closed'));
      }
      if (this.isIdle && !this.isUsable) this.close();
    });
    if (content) stream.end(content);

    return (isTimeout) => {
      if (isTimeout) this.#suspect();
      // `close` would wait until the request has been written.
      stream.destroy();
    };
  }

  /** A slow answer and a dead connection look the same. Only a ping distinguishes them. */
  #suspect() {
    if (!this.isUsable) return;
    this.#isSuspect = true;
    this.#session.ping((error) => (this.#isSuspect = Boolean(error)));
  }
}

module.exports = { SharedConnection };
