/**
 * The connections to one endpoint.
 *
 * The first TLS handshake decides the protocol, and requests wait for it. With HTTP/2, they share one
 * connection; another one opens only if that is full or suspect. With HTTP/1.1, each request in flight
 * has its own, so the admission of calls limits their number.
 */
'use strict';

const { createSecureContext } = require('node:tls');

const { dial } = require('./dial.js');
const { ExclusiveConnections } = require('./exclusive-connections.js');
const { SharedConnection } = require('./shared-connection.js');

/** @typedef {import('node:net').Socket} Socket */
/** @typedef {import('node:stream').Readable} Readable */
/** @typedef {(isTimeout: boolean) => void} Cancel ends one request, and no others */

/**
 * @typedef {object} Message
 * @property {string} method
 * @property {string} path
 * @property {Record<string, string | number>} headers
 * @property {Buffer} [content]
 * @property {boolean} [isReserved] does not wait for a connection behind other calls
 */

/**
 * @typedef {object} Receiver
 * @property {boolean} isDone the request is not needed any more
 * @property {boolean} isStream its connection must not keep the process running
 * @property {(cancel: Cancel) => void} onSent
 * @property {(status: number, headers: import('./answer.js').Headers, body: Readable) => void} onResponse
 * @property {() => void} onEnd
 * @property {(error: any) => void} onError `wasIdle` is set if the peer had closed a reused connection
 */

const SHARED_CONNECTIONS_MAX = 16;
const CERTIFICATE_CHECK_MS = 1_000;

class Pool {
  /** @type {'h2' | 'http/1.1' | undefined} undefined before the first handshake */
  protocol;
  #endpoint;
  #settings;
  #isClosed = false;
  /** @type {Set<{ destroy(error?: Error): unknown }>} */
  #open = new Set();
  /** @type {SharedConnection[]} */
  #shared = [];
  /** @type {Promise<void> | undefined} */
  #negotiation;
  #exclusive;
  /** @type {Socket | undefined} the socket that has negotiated HTTP/1.1, until a request takes it */
  #spare;
  /** @type {{ files: object, context: import('node:tls').SecureContext } | undefined} */
  #tls;
  #tlsCheckedAt = 0;

  /**
   * @param {import('./endpoint.js').Endpoint} endpoint
   * @param {import('../settings.js').Settings} settings
   */
  constructor(endpoint, settings) {
    this.#endpoint = endpoint;
    this.#settings = settings;
    if (!endpoint.isTls) this.protocol = 'http/1.1';
    this.#exclusive = new ExclusiveConnections(endpoint, () => this.#takeSocket());
  }

  close() {
    this.#isClosed = true;
    for (const connection of this.#shared) connection.close();
    for (const socket of this.#open) socket.destroy();
  }

  closeIdle() {
    for (const connection of this.#shared) if (connection.isIdle) connection.close();
    this.#exclusive.closeIdle();
  }

  /**
   * @param {Message} message
   * @param {Receiver} receiver
   */
  send(message, receiver) {
    if (receiver.isDone) return;
    if (this.#tls && performance.now() - this.#tlsCheckedAt > CERTIFICATE_CHECK_MS) this.#secureContext();

    const shared = this.#shared.find((connection) => connection.isUsable && connection.hasRoom);
    if (shared) {
      receiver.onSent(shared.send(message, receiver));
    } else if (this.protocol === 'http/1.1' || (!this.#negotiation && !this.#makeRoom())) {
      // A proxy can allow so few streams that watches fill all shared connections.
      this.#exclusive.send(message, receiver);
    } else {
      this.#negotiation ??= this.#negotiate().finally(() => (this.#negotiation = undefined));
      this.#negotiation.then(() => this.send(message, receiver)).catch((error) => receiver.onError(error));
    }
  }

  /** Whether another shared connection may be opened. At the limit, an unusable one is closed. */
  #makeRoom() {
    if (this.#shared.length >= SHARED_CONNECTIONS_MAX) this.#shared.find(({ isUsable }) => !isUsable)?.close();
    this.#shared = this.#shared.filter(({ isClosed }) => !isClosed);
    return this.#shared.length < SHARED_CONNECTIONS_MAX;
  }

  async #negotiate() {
    const socket = await this.#dial(['h2', 'http/1.1']);
    this.protocol = 'alpnProtocol' in socket && socket.alpnProtocol === 'h2' ? 'h2' : 'http/1.1';
    if (this.protocol === 'h2') this.#shared.push(new SharedConnection(this.#endpoint, socket));
    else this.#spare = socket;
  }

  async #takeSocket() {
    const spare = this.#spare;
    this.#spare = undefined;
    return spare && !spare.destroyed ? spare : this.#dial(['http/1.1']);
  }

  /** @param {string[]} protocols */
  async #dial(protocols) {
    if (this.#isClosed) throw new Error('the client is closed');
    const options = this.#endpoint.isTls ? { secureContext: this.#secureContext(), ALPNProtocols: protocols } : {};
    return dial(this.#endpoint, options, this.#open);
  }

  /** After a change of the certificates, new requests use new connections. */
  #secureContext() {
    const files = this.#settings.tls();
    if (this.#tls?.files !== files) {
      this.#tls = { files, context: createSecureContext(files) };
      for (const connection of this.#shared) connection.retire();
      this.closeIdle();
    }
    this.#tlsCheckedAt = performance.now();
    return this.#tls.context;
  }
}

module.exports = { Pool };
