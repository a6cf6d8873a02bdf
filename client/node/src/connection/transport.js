/** Sends one request to one endpoint, with the client's credentials. */
'use strict';

const { Exchange } = require('./exchange.js');
const { Pool } = require('./pool.js');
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
 * @property {boolean} [isReserved] neither waits behind other calls, nor needs the retry budget
 */

class Transport {
  #settings;
  #isClosed = false;
  /** @type {Pool[]} in the order of the endpoints */
  #pools;

  /** @param {import('../settings.js').Settings} settings */
  constructor(settings) {
    this.#settings = settings;
    this.#pools = settings.endpoints.map((endpoint) => new Pool(endpoint, settings));
  }

  /** Whether all endpoints that have answered use HTTP/2, so that a call needs no connection of its own. */
  get isMultiplexed() {
    const pools = this.#pools;
    return pools.some(({ protocol }) => protocol === 'h2') && !pools.some(({ protocol }) => protocol === 'http/1.1');
  }

  close() {
    this.#isClosed = true;
    for (const pool of this.#pools) pool.close();
  }

  /** @param {Endpoint} endpoint */
  closeIdle(endpoint) {
    this.#pool(endpoint).closeIdle();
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
   * Sends a request and reads its answer. If `openStream` returns a reader for the head of the answer, the reader gets
   * the lines instead, and the result is undefined when the member has ended the stream.
   * @param {Endpoint} endpoint
   * @param {Request} request
   * @param {import('./exchange.js').Limits} limits
   * @param {import('./exchange.js').StreamOpener} [openStream]
   * @returns {Promise<Answer | undefined>}
   */
  exchange(endpoint, request, limits, openStream) {
    const exchange = new Exchange(limits, request.signal, openStream);
    try {
      this.#pool(endpoint).send(this.#messageOf(endpoint, request), exchange);
    } catch (error) {
      exchange.onError(error);
    }
    return exchange.result;
  }

  /**
   * @param {Endpoint} endpoint
   * @param {Request} request
   * @returns {import('./pool.js').Message}
   */
  #messageOf({ prefix }, { method, path, body, headers: own, isReserved }) {
    const content = body === undefined || Buffer.isBuffer(body) ? body : Buffer.from(JSON.stringify(body));
    const token = this.#settings.token();
    const { tenant } = this.#settings;

    /** @type {Record<string, string | number>} */
    const headers = { Accept: 'application/json' };
    if (content) {
      headers['Content-Type'] = 'application/json';
      headers['Content-Length'] = content.length;
    }
    if (token) headers.Authorization = `Bearer ${token}`;
    if (tenant) headers['Meridian-Tenant'] = tenant;
    return { method, path: prefix + path, headers: Object.assign(headers, own), content, isReserved };
  }

  /** @param {Endpoint} endpoint */
  #pool(endpoint) {
    return /** @type {Pool} */ (this.#pools[this.#settings.endpoints.indexOf(endpoint)]);
  }
}

module.exports = { Transport };
