/**
 * The HTTP/1.1 connections to one endpoint. Each request in flight has its own.
 *
 * Only a few are opened at a time: on a busy member, many handshakes would all time out together,
 * and their repetitions would keep it busy. Meanwhile, calls take the connections that become free.
 */
'use strict';

const http = require('node:http');

/** @typedef {import('node:net').Socket} Socket */
/** @typedef {import('./pool.js').Message} Message */
/** @typedef {import('./pool.js').Receiver} Receiver */

const HANDSHAKES_MAX = 4;
const IDLE_SOCKETS_MAX = 64;

class ExclusiveConnections {
  #endpoint;
  #agent = new http.Agent({ keepAlive: true, maxFreeSockets: IDLE_SOCKETS_MAX });
  #handshakes = 0;
  /** @type {Map<Receiver, Message>} calls in flight that have no connection yet, in their order */
  #waiting = new Map();

  /**
   * @param {import('./endpoint.js').Endpoint} endpoint
   * @param {() => Promise<Socket>} connect
   */
  constructor(endpoint, connect) {
    this.#endpoint = endpoint;
    /** @type {(options: unknown, done: (error: unknown, socket?: Socket) => void) => void} */
    const createConnection = (_, done) => {
      this.#handshakes += 1;
      void connect()
        .then((socket) => done(null, socket), done)
        .finally(() => {
          this.#handshakes -= 1;
          this.#sendWaiting();
        });
    };
    Object.assign(this.#agent, { defaultPort: endpoint.isTls ? 443 : 80, createConnection });
    this.#agent.on('free', () => this.#sendWaiting());
  }

  closeIdle() {
    for (const socket of this.#idle()) socket?.destroy();
  }

  /**
   * @param {Message} message
   * @param {Receiver} receiver
   */
  send(message, receiver) {
    if (receiver.isStream || message.isReserved) return this.#send(message, receiver);
    this.#waiting.set(receiver, message);
    this.#sendWaiting();
  }

  #idle() {
    return Object.values(this.#agent.freeSockets).flat();
  }

  #sendWaiting() {
    for (const [receiver, message] of this.#waiting) {
      if (!receiver.isDone && this.#handshakes >= HANDSHAKES_MAX && this.#idle().length === 0) return;
      this.#waiting.delete(receiver);
      try {
        if (!receiver.isDone) this.#send(message, receiver);
      } catch (error) {
        receiver.onError(error);
      }
    }
  }

  /**
   * @param {Message} message
   * @param {Receiver} receiver
   */
  #send({ method, path, headers, content }, receiver) {
    const { host, port } = this.#endpoint;
    const sent = http.request({ host, port, method, path, headers, agent: this.#agent });
    let hasResponse = false;
    sent.on('error', (/** @type {NodeJS.ErrnoException} */ error) => {
      const wasIdle = sent.reusedSocket && !hasResponse && ['ECONNRESET', 'EPIPE'].includes(error.code ?? '');
      receiver.onError(Object.assign(error, { wasIdle }));
    });
    sent.on('socket', (socket) => (receiver.isStream ? socket.unref() : socket.ref()));

    sent.on('response', (response) => {
      hasResponse = true;
      response.on('error', (error) => receiver.onError(error));
      // An answer can overtake Node's confirmation of the write. Until that, the socket is not free,
      // and the next call would open another one.
      response.on('end', () => (sent.writableFinished ? receiver.onEnd() : setImmediate(() => receiver.onEnd())));
      receiver.onResponse(response.statusCode ?? 0, response.headers, response);
    });
    sent.end(content);
    receiver.onSent(() => void sent.destroy());
  }
}

module.exports = { ExclusiveConnections };
