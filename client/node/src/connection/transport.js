/** One HTTP exchange with one endpoint: connections, credentials and time limits. */
'use strict';

const http = require('node:http');
const https = require('node:https');

const { Watchdog } = require('../time.js');
const { ProxyAgent, proxyOf } = require('./proxy.js');
const { PROBE_MS } = require('./ranking.js');

/** @typedef {import('./answer.js').Answer} Answer */
/** @typedef {import('./endpoint.js').Endpoint} Endpoint */

/**
 * @typedef {object} Request
 * @property {string} method
 * @property {string} path
 * @property {unknown} [body] sent as JSON, unless it is a `Buffer`
 * @property {Record<string, string>} [headers]
 * @property {AbortSignal} [signal]
 */

/**
 * @typedef {object} LineReader
 * @property {number} silenceMs the connection is dead after this time without data
 * @property {() => void} [onData]
 * @property {(line: string) => void} onLine
 */

const CONNECT_MS = 2_000;
const TEXT_LENGTH_MAX = 256 << 20;
const POOL = { keepAlive: true, maxFreeSockets: 32 };

class Transport {
  #settings;
  #isClosed = false;
  /** @type {Map<Endpoint, http.Agent>} */
  #agents = new Map();

  /** @param {import('../settings.js').Settings} settings */
  constructor(settings) {
    this.#settings = settings;
  }

  close() {
    this.#isClosed = true;
    for (const agent of this.#agents.values()) agent.destroy();
  }

  /** @param {Endpoint} endpoint */
  closeIdle(endpoint) {
    for (const socket of Object.values(this.#agent(endpoint).freeSockets).flat()) socket?.destroy();
  }

  /**
   * Asks a member for its region and state.
   * @param {Endpoint} endpoint
   */
  async probe(endpoint) {
    if (this.#isClosed) return undefined;
    const request = { method: 'GET', path: '/version', headers: { 'Meridian-Probe': 'true' } };
    // Like a stream, it does not keep the program running.
    const ask = () => this.exchange(endpoint, request, { headMs: PROBE_MS, totalMs: PROBE_MS }, () => undefined);
    return ask().catch((error) => (error.wasIdle && !this.#isClosed ? ask() : undefined));
  }

  /**
   * Sends a request and reads its answer. If `stream` returns a reader for the head of the answer, the reader gets the
   * lines instead, and the result is undefined when the member has ended the stream.
   * @param {Endpoint} endpoint
   * @param {Request} request
   * @param {{ headMs: number, totalMs: number }} limits
   * @param {(status: number, headers: http.IncomingHttpHeaders) => LineReader | undefined} [stream]
   * @returns {Promise<Answer | undefined>}
   */
  exchange(endpoint, request, { headMs, totalMs }, stream) {
    const sentAt = performance.now();
    const watchdog = new Watchdog();
    /** @type {Promise<Answer | undefined>} */
    const exchanged = new Promise((resolve, reject) => {
      const sent = this.#send(endpoint, request);
      const fail = (/** @type {unknown} */ error) => {
        reject(error);
        sent.destroy();
      };
      const expect = (/** @type {number} */ ms, problem = `no answer within ${Math.round(ms)} ms`) =>
        watchdog.expect(ms, () => fail(new Error(problem)));
      let responded = false;
      expect(headMs);
      sent.on('error', (error) => fail(Object.assign(error, { wasIdle: sent.reusedSocket && !responded })));
      // A program that only follows streams can end.
      if (stream) sent.on('socket', (socket) => socket.unref());
      sent.on('response', (response) => {
        responded = true;
        const { statusCode: status = 0, headers } = response;
        response.on('error', fail);
        try {
          const reader = stream?.(status, headers);
          const isAlive = () => reader && expect(reader.silenceMs, 'the connection is silent');
          // A large document on a slow network needs longer than the answer of another member.
          if (reader) isAlive();
          else expect(sentAt + totalMs - performance.now());
          let text = '';
          response.setEncoding('utf8').on('data', (part) => {
            try {
              isAlive();
              reader?.onData?.();
              text = reader ? passLines(text, part, reader, sent) : text + part;
              if (text.length > TEXT_LENGTH_MAX) throw new Error('the answer is too large');
            } catch (error) {
              fail(error);
            }
          });
          response.on('end', () => resolve(reader ? undefined : { status, headers, text, sentAt }));
        } catch (error) {
          fail(error);
        }
      });
    });
    return exchanged.finally(() => watchdog.stop());
  }

  /**
   * @param {Endpoint} endpoint
   * @param {Request} request
   */
  #send(endpoint, { method, path, body, headers, signal }) {
    const { host, port, isTls, prefix, socketPath } = endpoint;
    const content = body === undefined || Buffer.isBuffer(body) ? body : Buffer.from(JSON.stringify(body));
    const token = this.#settings.token();
    const { tenant } = this.#settings;
    const sent = (isTls ? https : http).request({
      ...(socketPath ? { socketPath } : { host, port }),
      ...(isTls ? this.#settings.tls() : {}),
      method,
      path: prefix + path,
      signal,
      agent: this.#agent(endpoint),
      headers: {
        Accept: 'application/json',
        ...(content ? { 'Content-Type': 'application/json', 'Content-Length': content.length } : {}),
        ...(token ? { Authorization: `Bearer ${token}` } : {}),
        ...(tenant ? { 'Meridian-Tenant': tenant } : {}),
        ...headers,
      },
    });
    sent.on('socket', (socket) => {
      // A socket that is used again is connected. Another listener for each request would stay on it.
      if (!socket.connecting) return;
      const watchdog = new Watchdog();
      watchdog.expect(CONNECT_MS, () => sent.destroy(new Error('no connection')));
      socket.once(isTls ? 'secureConnect' : 'connect', () => watchdog.stop());
      sent.once('close', () => watchdog.stop());
    });
    return sent.end(content);
  }

  /** @param {Endpoint} endpoint */
  #agent(endpoint) {
    let agent = this.#agents.get(endpoint);
    if (!agent) {
      const proxy = proxyOf(endpoint);
      agent = proxy ? new ProxyAgent(proxy, POOL) : new (endpoint.isTls ? https : http).Agent(POOL);
      this.#agents.set(endpoint, agent);
    }
    return agent;
  }
}

/**
 * Passes the complete lines on, until the request is ended. Returns the beginning of the next line.
 * @param {string} rest the beginning of the first line
 * @param {string} part
 * @param {LineReader} reader
 * @param {http.ClientRequest} sent
 */
function passLines(rest, part, reader, sent) {
  const lines = part.split('\n');
  lines[0] = rest + lines[0];
  const next = lines.pop() ?? '';
  for (const line of lines) if (!sent.destroyed) reader.onLine(line);
  return next;
}

module.exports = { Transport };
