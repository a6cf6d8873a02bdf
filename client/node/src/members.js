/**
 * Requests to the members of a cluster, or to an agent.
 *
 * All requests and streams of a client use the same member, chosen at random. After a failure, the next one is used. Members of an earlier
 * epoch, which a restored cluster has replaced, count as failed.
 */

import http from 'node:http';
import https from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';

import { MeridianError, errorOfAnswer, unavailable } from './errors.js';
import { ProxyAgent, proxyOf } from './proxy.js';

/** @typedef {{ status: number, headers: http.IncomingHttpHeaders, text: string }} Answer */
/** @typedef {{ name: string, data: string, id: string }} ServerEvent */

const CONNECT_MS = 2_000;
const FIRST_ANSWER_MS = 5_000;
// Less time is not divided between members.
const SHORTEST_ATTEMPT_MS = 500;
// Members send a heartbeat every 15 seconds.
const SILENCE_MS = 45_000;
// How long the known cluster must be silent before another one of the same epoch replaces it.
const CLUSTER_SILENCE_MS = 30_000;
const EVENT_CHARACTERS_MAX = 256 << 20;
const OTHER_MEMBER = [429, 502, 503, 504];

/** Pauses between attempts: up to 25 ms, doubled up to 2 s, random. */
export class Pauses {
  #limit = 25;

  next() {
    const limit = this.#limit;
    this.#limit = Math.min(limit * 2, 2_000);
    return limit * (0.25 + 0.75 * Math.random());
  }
}

/**
 * The time that a busy member asks to wait, and up to half of it more, so that refused programs do not return together.
 * @param {MeridianError} error
 */
export function requestedPause(error) {
  return error.retryAfterMs * (1 + Math.random() / 2);
}

/** Sends requests to one member after another until one answers. */
export class Members {
  #settings;
  #endpoints;
  #used = 0;
  #cluster = { epoch: 0, id: 0n };
  #hasAnswered = false;
  #answeredAt = performance.now();
  #agents = { 'http:': new http.Agent({ keepAlive: true, maxFreeSockets: 4 }), 'https:': new https.Agent({ keepAlive: true, maxFreeSockets: 4 }) };
  /** @type {ProxyAgent | undefined} */
  #proxyAgent;
  clusterId = 0n;
  /** Whether the last request found no member. Then documents are opened from the cache without waiting again. */
  isAway = false;

  /** @param {import('./settings.js').Settings} settings */
  constructor(settings) {
    this.#settings = settings;
    this.#endpoints = settings.endpoints.map((url) => ({ url, order: Math.random() }));
    this.#endpoints.sort((one, other) => one.order - other.order);
  }

  get size() {
    return this.#endpoints.length;
  }

  get addresses() {
    return this.#settings.endpoints.map((url) => url.origin).join(', ');
  }

  /** The member that is used now. */
  get endpoint() {
    return /** @type {{ url: URL }} */ (this.#endpoints[this.#used % this.size]).url;
  }

  /**
   * Uses another member from now on.
   * @param {URL} endpoint
   */
  leave(endpoint) {
    if (this.endpoint === endpoint) this.#used += 1;
  }

  close() {
    for (const agent of [...Object.values(this.#agents), this.#proxyAgent]) agent?.destroy();
  }

  /**
   * Sends a request until a member answers. Fails for other statuses than 2xx and those in `accept`.
   * @param {string} method
   * @param {string} path
   * @param {unknown} body
   * @param {{ timeoutMs: number, accept?: number[] }} options
   * @returns {Promise<Answer>}
   */
  async request(method, path, body, { timeoutMs, accept = [] }) {
    const deadline = performance.now() + timeoutMs;
    const pauses = new Pauses();
    let attempts = 0;
    let problem = 'no answer';
    let hasNewToken = false;
    for (let left = timeoutMs; left > 0; left = deadline - performance.now()) {
      const endpoint = this.endpoint;
      attempts += 1;
      try {
        const answer = await this.#exchange(endpoint, method, path, body, left);
        if (answer.status < 300 || accept.includes(answer.status)) {
          this.isAway = false;
          return answer;
        }
        if (answer.status === 401 && !hasNewToken) {
          // The file with the token may have been replaced since it was read.
          hasNewToken = true;
          continue;
        }
        const error = errorOfAnswer(answer.status, jsonOf(answer.text), answer.headers['retry-after']);
        if (!OTHER_MEMBER.includes(answer.status)) {
          this.isAway = false;
          throw error;
        }
        const pauseMs = requestedPause(error);
        if (pauseMs > 0) {
          this.leave(endpoint);
          if (performance.now() + pauseMs >= deadline) throw error;
          await sleep(pauseMs);
          continue;
        }
        problem = error.message;
      } catch (error) {
        if (error instanceof MeridianError) throw error;
        problem = messageOf(error);
      }
      this.#settings.logger.debug(`${method} ${path.split('?')[0]} at ${endpoint.origin} failed: ${problem}`);
      this.leave(endpoint);
      if (attempts % this.size === 0) await sleep(Math.max(0, Math.min(pauses.next(), deadline - performance.now())));
    }
    this.isAway = true;
    throw unavailable(`no member answered within ${timeoutMs / 1_000} s at ${this.addresses}: ${problem}`);
  }

  /**
   * @param {URL} endpoint
   * @param {string} method
   * @param {string} path
   * @param {unknown} body
   * @param {number} timeoutMs
   * @returns {Promise<Answer>}
   */
  #exchange(endpoint, method, path, body, timeoutMs) {
    return new Promise((resolve, reject) => {
      const request = this.#open(endpoint, method, path, body, { Accept: 'application/json' });
      const end = (/** @type {number} */ afterMs) =>
        setTimeout(() => request.destroy(new Error(`no answer within ${Math.round(afterMs)} ms`)), afterMs);
      const deadline = performance.now() + timeoutMs;
      // Leaves time to ask another member, also if the caller has little of it.
      const isDivided = this.size > 1 && timeoutMs >= SHORTEST_ATTEMPT_MS;
      let timer = end(Math.min(isDivided ? timeoutMs / 2 : timeoutMs, FIRST_ANSWER_MS));
      request.on('close', () => clearTimeout(timer));
      request.on('error', reject);
      request.on('response', (response) => {
        // A large document on a slow network needs longer than the answer of another member.
        clearTimeout(timer);
        timer = end(Math.max(1, deadline - performance.now()));
        /** @type {Buffer[]} */
        const parts = [];
        response.on('data', (part) => parts.push(part));
        response.on('error', reject);
        response.on('end', () => {
          try {
            this.#checkCluster(response.headers);
            resolve({ status: response.statusCode ?? 0, headers: response.headers, text: Buffer.concat(parts).toString() });
          } catch (error) {
            reject(error);
          }
        });
      });
    });
  }

  /**
   * @param {URL} endpoint
   * @param {string} method
   * @param {string} path
   * @param {unknown} body
   * @param {Record<string, string>} headers
   * @returns {http.ClientRequest}
   */
  #open(endpoint, method, path, body, headers) {
    const content = body === undefined ? undefined : JSON.stringify(body);
    const isTls = endpoint.protocol === 'https:';
    const options = {
      host: endpoint.hostname.replace(/^\[|\]$/g, ''),
      port: endpoint.port || (isTls ? 443 : 80),
      method,
      path,
      agent: this.#agent(endpoint),
      headers: { ...this.#headers(content), ...headers },
      ...(isTls ? this.#settings.tls() : {}),
    };
    const request = isTls ? https.request(options) : http.request(options);
    const timer = setTimeout(() => request.destroy(new Error('no connection')), CONNECT_MS);
    request.on('close', () => clearTimeout(timer));
    request.on('socket', (socket) => {
      // A socket that is used again is connected. Another listener for each request would stay on it.
      if (socket.connecting) socket.once(isTls ? 'secureConnect' : 'connect', () => clearTimeout(timer));
      else clearTimeout(timer);
    });
    request.end(content);
    return request;
  }

  /** @param {URL} endpoint */
  #agent(endpoint) {
    const proxy = proxyOf(endpoint);
    if (!proxy) return endpoint.protocol === 'https:' ? this.#agents['https:'] : this.#agents['http:'];
    this.#proxyAgent ??= new ProxyAgent(proxy, { keepAlive: true, maxFreeSockets: 4 });
    return this.#proxyAgent;
  }

  /**
   * @param {string | undefined} content
   * @returns {Record<string, string>}
   */
  #headers(content) {
    const token = this.#settings.token();
    const { epoch, id } = this.#cluster;
    const isAnswering = performance.now() - this.#answeredAt < CLUSTER_SILENCE_MS;
    return {
      ...(content === undefined ? {} : { 'Content-Type': 'application/json', 'Content-Length': String(Buffer.byteLength(content)) }),
      ...(token ? { Authorization: `Bearer ${token}` } : {}),
      ...(this.#settings.tenant ? { 'Meridian-Tenant': this.#settings.tenant } : {}),
      ...(epoch ? { 'Meridian-Epoch': String(epoch) } : {}),
      ...(epoch && isAnswering ? { 'Meridian-Cluster': id.toString(16) } : {}),
    };
  }

  /** The cluster that the client uses. Those that were never restored are not distinguished. */
  get #usedCluster() {
    const { epoch, id } = this.#cluster;
    return epoch > 0 ? `${epoch} ${id}` : '';
  }

  /**
   * Rejects answers of members that belong to an earlier epoch of the cluster.
   * @param {http.IncomingHttpHeaders} headers
   */
  #checkCluster(headers) {
    const epoch = Number(headers['meridian-epoch'] ?? 0);
    const text = String(headers['meridian-cluster'] ?? '0');
    if (!Number.isInteger(epoch) || !/^[0-9a-f]+$/i.test(text)) return;
    const id = BigInt(`0x${text}`);
    const known = this.#cluster;
    const isSilent = performance.now() - this.#answeredAt >= CLUSTER_SILENCE_MS;
    if (epoch < known.epoch || (epoch === known.epoch && epoch > 0 && id !== known.id && !isSilent)) {
      throw new Error(`the member belongs to cluster ${text} of epoch ${epoch}; the current one is ${known.epoch}`);
    }
    if (this.#hasAnswered && epoch > known.epoch) {
      this.#settings.logger.warn('the cluster was restored or recovered; live values follow it');
    }
    this.#hasAnswered = true;
    this.#cluster = { epoch, id };
    this.#answeredAt = performance.now();
    this.clusterId = id || this.clusterId;
  }

  /**
   * Opens a stream at the current member and calls `onEvent` for each event, first for the open stream itself. Returns when the member
   * ends the stream; fails when the connection breaks, `onEvent` fails, or `signal` ends it.
   * @param {string} path
   * @param {unknown} body
   * @param {Record<string, string>} headers
   * @param {(event: ServerEvent) => void} onEvent
   * @param {AbortSignal} signal
   * @returns {Promise<void>}
   */
  async stream(path, body, headers, onEvent, signal) {
    const endpoint = this.endpoint;
    try {
      await this.#events(endpoint, path, body, headers, onEvent, signal);
    } catch (error) {
      if (error instanceof MeridianError && !error.isUnavailable) throw error;
      if (!signal.aborted) this.leave(endpoint);
      throw error instanceof MeridianError ? error : unavailable(`${endpoint.origin}: ${messageOf(error)}`);
    }
    this.leave(endpoint);
  }

  /**
   * @param {URL} endpoint
   * @param {string} path
   * @param {unknown} body
   * @param {Record<string, string>} headers
   * @param {(event: ServerEvent) => void} onEvent
   * @param {AbortSignal} signal
   * @returns {Promise<void>}
   */
  #events(endpoint, path, body, headers, onEvent, signal) {
    return new Promise((resolve, reject) => {
      const method = body === undefined ? 'GET' : 'POST';
      const request = this.#open(endpoint, method, path, body, { Accept: 'text/event-stream', ...headers });
      const end = () => request.destroy(new Error('the stream was closed'));
      /** @type {NodeJS.Timeout} */
      let timer;
      const expect = (/** @type {number} */ silenceMs) => {
        clearTimeout(timer);
        timer = setTimeout(() => request.destroy(new Error('the connection is silent')), silenceMs).unref();
      };
      expect(FIRST_ANSWER_MS);
      signal.addEventListener('abort', end, { once: true });
      if (signal.aborted) end();
      request.on('close', () => {
        clearTimeout(timer);
        signal.removeEventListener('abort', end);
        reject(new Error('the connection was closed'));
      });
      // A program that only follows documents can end.
      request.on('socket', (socket) => socket.unref());
      request.on('error', reject);
      request.on('response', (response) => {
        const receive = (/** @type {() => void} */ run) => {
          try {
            run();
          } catch (error) {
            reject(error);
            request.destroy();
          }
        };
        response.on('error', reject);
        if (response.statusCode !== 200) {
          let text = '';
          response.setEncoding('utf8').on('data', (part) => (text += part));
          response.on('end', () => reject(errorOfAnswer(response.statusCode ?? 0, jsonOf(text), response.headers['retry-after'])));
          return;
        }
        receive(() => {
          this.#checkCluster(response.headers);
          this.isAway = false;
          onEvent({ name: '', data: '', id: '' });
        });
        const cluster = this.#usedCluster;
        let buffer = '';
        response.setEncoding('utf8').on('data', (part) => {
          if (this.#usedCluster !== cluster) {
            // Members of the earlier cluster can still run, and send heartbeats.
            request.destroy(new Error('the client uses another cluster now'));
            return;
          }
          expect(SILENCE_MS);
          const searched = Math.max(0, buffer.length - 1);
          buffer += part;
          for (let end = buffer.indexOf('\n\n', searched); end >= 0; end = buffer.indexOf('\n\n')) {
            const text = buffer.slice(0, end);
            buffer = buffer.slice(end + 2);
            receive(() => onEvent(eventOf(text)));
          }
          if (buffer.length > EVENT_CHARACTERS_MAX) request.destroy(new Error('an event is too large'));
        });
        response.on('end', () => resolve());
      });
    });
  }
}

/**
 * @param {string} text
 * @returns {ServerEvent}
 */
function eventOf(text) {
  const event = { name: '', data: '', id: '' };
  for (const line of text.split('\n')) {
    const [, field, value = ''] = /^([^:]*):? ?(.*)$/s.exec(line) ?? [];
    if (field === 'event') event.name = value;
    else if (field === 'data') event.data += value;
    else if (field === 'id') event.id = value;
  }
  return event;
}

/**
 * @param {string} text
 * @returns {any}
 */
export function jsonOf(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** @param {any} error */
function messageOf(error) {
  // Node wraps the errors of several addresses.
  return String(error?.errors?.[0]?.message ?? error?.message ?? error);
}
