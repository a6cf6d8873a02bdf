/**
 * Requests and streams to the members of a cluster, or to an agent.
 *
 * All of them use the best member of the ranking. The answer of a proxy is a failure, whatever its status.
 */
'use strict';

const { setMaxListeners } = require('node:events');

const { MeridianError, closed, unavailable } = require('../errors.js');
const { Tenancy } = require('../live/cache-owner.js');
const { Pauses, pause } = require('../time.js');
const { Admission } = require('./admission.js');
const { errorOfAnswer, isFromMeridian, isMarked, retryAfterMsOf } = require('./answer.js');
const { Balancer } = require('./balancer.js');
const { Cluster } = require('./cluster.js');
const { Ranking } = require('./ranking.js');
const { RetryBudget } = require('./retry-budget.js');
const { Rotation, requestedPause } = require('./rotation.js');
const { isFromCutOffMember } = require('./stale.js');
const { MOVED } = require('./stream-loop.js');
const { Transport } = require('./transport.js');

/** @typedef {import('./answer.js').Answer} Answer */
/** @typedef {import('./endpoint.js').Endpoint} Endpoint */

/**
 * @typedef {object} Repetition
 * @property {number} [timeoutMs] default: that of the client
 * @property {number} [began] when this time has begun, by `performance.now`; default: now
 * @property {number} [attemptMsMin] for slow answers: each member gets half of the remaining time, and at least this
 * @property {boolean} [cannotWait] asks each member once at most, and waits for no refusal to end
 * @property {boolean} [isUrgent] is sent although members have asked for a pause
 * @property {boolean} [isWrite] the error says if the outcome is unknown
 * @property {number[]} [accept] statuses besides 2xx that are no errors
 * @property {string} [field] one that the JSON of a successful answer has
 */

/** @typedef {import('./transport.js').Request & Repetition} Call */

/**
 * @typedef {object} Stream
 * @property {string} path
 * @property {unknown} body
 * @property {Record<string, string>} headers
 * @property {AbortSignal} signal
 * @property {number} failures the number of attempts that have failed before
 * @property {number} silenceMs the limit for members that send no heartbeats on request
 * @property {import('./pulse.js').Pulse} [pulse] gets the signs of life
 * @property {(hasHeartbeats: boolean) => void} [onOpen]
 * @property {(line: string) => void} onLine
 */

const ATTEMPT_MS = 2_000;
const ATTEMPT_MS_MAX = 5_000;
// Less time is not divided between members.
const SHORTEST_ATTEMPT_MS = 500;
const TIMER_SLACK_MS = 5;
const HEARTBEAT_MS = 1_000;
const HEARTBEATS_MISSED = 3;
// Without HTTP/2, each call in flight needs a connection. These limits leave room for probes and
// some streams within 64 connections.
const CALLS_MAX = { multiplexed: 256, plain: 48 };
const RENEWALS_MAX = { multiplexed: 256, plain: 8 };
const RESERVED_CALLS_MAX = { multiplexed: 256, plain: 6 };
// The average time between two looks at an empty retry budget.
const BUDGET_PAUSE_MS = 100;

class Members {
  /** Whether the last request found no member. Then documents are opened from the cache without waiting again. */
  isAway = false;
  /** Whether the last stream came from a member before version 0.2. */
  lacksHeartbeats = false;
  #settings;
  #ranking;
  #rotation;
  /** @type {Transport} */
  #transport;
  #calls = this.#admission(CALLS_MAX);
  // Other reserved calls keep their slots while members ask for a pause, which renewals ignore.
  #renewals = this.#admission(RENEWALS_MAX);
  #reservedCalls = this.#admission(RESERVED_CALLS_MAX);
  #retries = new RetryBudget();
  #balancer = new Balancer();
  /** @type {Map<Endpoint, number>} the start of the first attempt that has timed out since the member's last answer */
  #silentSince = new Map();
  #closing = new AbortController();
  /** @type {Set<{ endpoint: Endpoint, hasHeartbeats: boolean, abort: AbortController }>} */
  #streams = new Set();

  /** @param {import('../settings.js').Settings} settings */
  constructor(settings) {
    this.#settings = settings;
    this.#transport = new Transport(settings);
    this.#ranking = new Ranking(settings.endpoints, settings.region, this.#transport);
    this.#rotation = new Rotation(this.#ranking);
    this.cluster = new Cluster(settings.logger);
    this.tenancy = new Tenancy(settings);
    setMaxListeners(0, this.#closing.signal);
  }

  get size() {
    return this.#settings.endpoints.length;
  }

  /**
   * The error for a call that no member has answered.
   * @param {number} timeoutMs
   * @param {string} problem
   */
  timedOut(timeoutMs, problem) {
    this.isAway = true;
    const addresses = this.#settings.endpoints.map(({ name }) => name).join(', ');
    const time = timeoutMs > 0 ? ` within ${timeoutMs / 1_000} s` : '';
    return unavailable(`no member answered${time} at ${addresses}: ${problem}`);
  }

  /**
   * Sets the region of the program, unless it has one.
   * @param {string} region
   */
  prefer(region) {
    this.#ranking.region ||= region;
  }

  close() {
    this.#closing.abort();
    for (const admission of [this.#calls, this.#renewals, this.#reservedCalls]) admission.close();
    this.#transport.close();
  }

  /** @param {{ multiplexed: number, plain: number }} limits */
  #admission({ multiplexed, plain }) {
    return new Admission(() => (this.#transport.isMultiplexed ? multiplexed : plain));
  }

  /**
   * Waits for the call's turn, and sends it until a member answers.
   * @param {Call} call
   * @returns {Promise<Answer>}
   */
  async request(call) {
    const arrived = performance.now();
    const { timeoutMs = this.#settings.timeoutMs, began = arrived } = call;
    const reserved = call.isUrgent ? this.#renewals : this.#reservedCalls;
    const admission = call.isReserved ? reserved : this.#calls;
    const isQueued = !admission.tryEnter();
    if (isQueued) await admission.enter(began + timeoutMs - arrived, call.signal);

    try {
      const queuedMs = isQueued ? performance.now() - arrived : 0;
      return await this.#repeat(call, { timeoutMs, deadline: began + timeoutMs, queuedMs, admission });
    } finally {
      admission.leave();
    }
  }

  /**
   * @param {Call} call
   * @param {{ timeoutMs: number, deadline: number, queuedMs: number, admission: Admission }} timing
   */
  async #repeat(call, { timeoutMs, deadline, queuedMs, admission }) {
    const { signal = this.#closing.signal } = call;
    const left = () => deadline - performance.now();
    const pauses = new Pauses();
    /** @type {MeridianError | undefined} */
    let last;
    let [attempts, failures, previousMs] = [0, 0, 0];
    let hasNewToken = false;
    let isUncertain = false;
    while (left() > 0 && !(call.cannotWait && failures >= this.size)) {
      if (!this.#ranking.isSettled) await this.#ranking.settle(left() / 2);
      if (signal.aborted || this.#closing.signal.aborted) throw closed();
      const refusal = call.isUrgent ? undefined : this.#rotation.refusal();
      if (refusal) {
        last = refusal;
        if (call.cannotWait || refusal.retryAfterMs >= left()) break;
        const latest = (refusal.retryAfterMs + left()) / 2;
        await pause(Math.min(requestedPause(refusal), latest), signal, { keepsRunning: true });
        continue;
      }

      const isRetry = attempts > 0 && !call.isReserved;
      if (isRetry && !this.#retries.tryTake()) {
        await pause(Math.min(BUDGET_PAUSE_MS * (0.5 + Math.random()), left()), signal, { keepsRunning: true });
        continue;
      }
      if (attempts++ === 0) this.#retries.noteFirstAttempt();

      const began = performance.now();
      const result = await this.#attempt(call, failures, left(), queuedMs);
      const tookMs = performance.now() - began;
      if (result instanceof MeridianError && result.isUnavailable) {
        admission.trouble = result.message;
      } else if (result) {
        admission.noteAnswer();
        if (isRetry) this.#retries.noteSuccessfulRetry();
        this.#balancer.noteAnswer(previousMs, tookMs);
      }
      previousMs = tookMs;

      if (result === undefined) {
        isUncertain = true;
        // Timers can end slightly early, and another attempt would have no time.
        if (left() < TIMER_SLACK_MS) break;
      } else if (!(result instanceof MeridianError)) {
        return result;
      } else if (result.status === 401 && !hasNewToken) {
        // The file with the token may have been replaced since it was read.
        hasNewToken = true;
      } else if (!result.isUnavailable) {
        throw this.#explain(result);
      } else {
        last = result;
        isUncertain ||= result.status !== 429;
        failures += 1;
        const hasAskedAll = failures % this.size === 0 && !call.cannotWait;
        if (hasAskedAll) await pause(Math.min(pauses.next(), left()), signal, { keepsRunning: true });
      }
    }

    if (this.#closing.signal.aborted) throw closed();
    let error = last;
    if (!error && queuedMs > 0) {
      const problem = `the call waited ${Math.round(queuedMs)} ms for its turn, and then had too little time`;
      error = admission.expired(problem, deadline - timeoutMs);
      // Callers may repeat a write after `CLIENT_OVERLOADED`.
      if (call.isWrite && isUncertain) error = unavailable(error.message);
    } else if (!error || !(error.status === 429 || (error.status > 0 && error.retryAfterMs > 0))) {
      error = this.timedOut(call.cannotWait ? 0 : timeoutMs, error?.message ?? 'no answer');
    }
    if (call.isWrite && isUncertain) error.message += '; the outcome of the write is unknown';
    throw error;
  }

  /**
   * Asks the current member. The result is undefined if the attempt says nothing about the member: the call was
   * aborted, the member had closed an idle connection, or the queue has left too little time.
   * @param {Call} call
   * @param {number} failures
   * @param {number} totalMs
   * @param {number} queuedMs
   * @returns {Promise<Answer | MeridianError | undefined>}
   */
  async #attempt(call, failures, totalMs, queuedMs) {
    const endpoint = this.#rotation.choose();
    // A member gets the time that it would have had without the queue, as far as the deadline allows.
    const fairMs = this.#attemptMs(call, failures, totalMs + queuedMs);
    const headMs = Math.min(fairMs, totalMs);
    const { method, body, signal, isReserved } = call;
    const headers = { ...this.cluster.headers(), ...call.headers };
    const request = { method, path: call.path, body, headers, signal, isReserved };
    const began = performance.now();
    let error;
    try {
      const answer = /** @type {Answer} */ (await this.#transport.exchange(endpoint, request, { headMs, totalMs }));
      this.#silentSince.delete(endpoint);
      this.#checkAnswer(endpoint, answer, call.field);
      if (answer.status < 300 || call.accept?.includes(answer.status)) return answer;
      error = errorOfAnswer(answer);
      if (!error.isUnavailable) return error;
      this.#rotation.hold(endpoint, error);
    } catch (/** @type {any} */ caught) {
      if (signal?.aborted || this.#closing.signal.aborted || caught.wasIdle) return undefined;
      if (caught.isTimeout) {
        // Behind a long queue all attempts are short. Together they still reveal a frozen member.
        const silentSince = this.#silentSince.get(endpoint) ?? began;
        this.#silentSince.set(endpoint, silentSince);
        if (headMs < fairMs && performance.now() - silentSince < fairMs) return undefined;
      }
      if (caught instanceof MeridianError) return caught;
      error = unavailable(messageOf(caught));
      // Without heartbeats, a stream would notice much later that its member is gone.
      for (const stream of this.size > 1 ? this.#streams : []) {
        if (stream.endpoint === endpoint && !stream.hasHeartbeats) stream.abort.abort(error);
      }
    }
    const [path] = call.path.split('?');
    this.#settings.logger.debug(`${call.method} ${path} at ${endpoint.name} failed: ${error.message}`);
    this.#ranking.leave(endpoint, error);
    return error;
  }

  /**
   * Leaves time to ask another member, also if the caller has little of it.
   * @param {Call} call
   * @param {number} failures
   * @param {number} totalMs
   */
  #attemptMs({ attemptMsMin, cannotWait }, failures, totalMs) {
    // The only endpoint gets shorter attempts first, as long as a full one can still follow.
    if (this.size === 1 && !cannotWait) {
      const spareMs = totalMs - (attemptMsMin ? 1.5 * attemptMsMin : ATTEMPT_MS_MAX);
      const shortMs = this.#balancer.shortAttemptMs(Boolean(attemptMsMin), failures, spareMs);
      if (shortMs) return shortMs;
      if (!attemptMsMin && failures === 0 && spareMs >= ATTEMPT_MS) return ATTEMPT_MS;
    }

    const isDivided = this.size > 1 && totalMs >= SHORTEST_ATTEMPT_MS;
    const usualMs = Math.min(isDivided ? totalMs / 2 : totalMs, this.#headMs(failures));
    return attemptMsMin ? Math.min(totalMs, Math.max(usualMs, totalMs / 2, attemptMsMin)) : usualMs;
  }

  /**
   * How long to wait for the beginning of an answer: longer each time that all members were too slow.
   * @param {number} failures
   */
  #headMs(failures) {
    const firstMs = this.size > 1 ? ATTEMPT_MS : ATTEMPT_MS_MAX;
    return Math.min(firstMs * 2 ** Math.floor(failures / this.size), ATTEMPT_MS_MAX);
  }

  /**
   * Fails for the answer of a proxy or of a replaced cluster.
   * @param {Endpoint} endpoint
   * @param {Answer} answer
   * @param {string} [field]
   */
  #checkAnswer(endpoint, answer, field) {
    if (isFromMeridian(answer, field)) {
      this.#checkCluster(answer.headers);
      if (isFromCutOffMember(answer.headers)) this.#ranking.noteStale(endpoint);
      if (answer.status < 500) this.isAway = false;
      return;
    }
    const error = unavailable(`the answer with status ${answer.status} is not from Meridian`);
    error.retryAfterMs = retryAfterMsOf(answer);
    this.#rotation.hold(endpoint, error);
    throw new Error(error.message);
  }

  /** @param {import('./answer.js').Headers} headers */
  #checkCluster(headers) {
    const isReplaced = this.cluster.check(headers);
    this.tenancy.note(headers);
    if (!isReplaced) return;
    // Members of the earlier cluster can still run, and send heartbeats.
    for (const { abort } of this.#streams) abort.abort(new Error('the client uses another cluster now'));
  }

  /** @param {MeridianError} error */
  #explain(error) {
    const name = this.#settings.tokenName;
    if (error.status !== 401 || error.code === 'AGENT_CREDENTIAL' || !name) return error;
    const causes = 'it may have expired, been revoked, be empty, or be unknown after a restore of the cluster';
    return new MeridianError(`${name} was rejected; ${causes} (${error.message})`, error.code, error.status);
  }

  /**
   * Reads a stream of the current member, and fails with the reason of its end, which can be an error of `onLine`.
   * @param {Stream} stream
   * @returns {Promise<never>}
   */
  async stream(stream) {
    if (this.size > 1) await this.#ranking.settle();
    const refusal = this.#rotation.refusal();
    if (refusal) throw refusal;
    if (stream.signal.aborted) throw closed('the stream');
    const open = { endpoint: this.#rotation.choose(), hasHeartbeats: true, abort: new AbortController() };
    const { endpoint, abort } = open;
    const end = () => abort.abort();
    stream.signal.addEventListener('abort', end);
    try {
      const answer = await this.#read(stream, open).catch((error) => {
        if (!error.wasIdle || abort.signal.aborted) throw error;
        // A proxy that has cut the stream has often closed the idle connections, too. That is no failure of the member.
        this.#transport.closeIdle(endpoint);
        return this.#read(stream, open);
      });
      if (!answer) throw new Error('the member has ended the stream');
      this.#checkAnswer(endpoint, answer);
      throw errorOfAnswer(answer);
    } catch (caught) {
      const error = caught instanceof MeridianError ? caught : unavailable(`${endpoint.name}: ${messageOf(caught)}`);
      this.#rotation.hold(endpoint, error);
      if (error.isUnavailable && !stream.signal.aborted && error !== MOVED) this.#ranking.leave(endpoint, error);
      throw this.#explain(error);
    } finally {
      this.#streams.delete(open);
      stream.signal.removeEventListener('abort', end);
    }
  }

  /**
   * @param {Stream} stream
   * @param {{ endpoint: Endpoint, hasHeartbeats: boolean, abort: AbortController }} open
   */
  #read({ path, body, headers: own, failures, silenceMs, pulse, onOpen, onLine }, open) {
    pulse?.expect();
    const headers = { ...this.cluster.headers(), 'Meridian-Heartbeat-Ms': String(HEARTBEAT_MS), ...own };
    const request = { method: 'POST', path, body, headers, signal: open.abort.signal };
    const headMs = this.#headMs(failures);
    return this.#transport.exchange(open.endpoint, request, { headMs, totalMs: 2 * headMs }, (status, found) => {
      if (status !== 200 || !(isMarked(found) || found['content-type']?.startsWith('text/event-stream'))) {
        return undefined;
      }
      this.#checkCluster(found);
      if (isFromCutOffMember(found)) this.#ranking.noteStale(open.endpoint);
      const heartbeatMs = Number(found['meridian-heartbeat-ms']);
      open.hasHeartbeats = heartbeatMs > 0;
      this.lacksHeartbeats = !open.hasHeartbeats;
      this.isAway = false;
      this.#streams.add(open);
      onOpen?.(open.hasHeartbeats);
      const limitMs = open.hasHeartbeats ? HEARTBEATS_MISSED * heartbeatMs : silenceMs;
      const passOn = (/** @type {string} */ line) => {
        onLine(line);
        if (this.#ranking.isOutranked(open.endpoint)) throw MOVED;
      };
      return { silenceMs: limitMs, onData: pulse?.listener(limitMs), onLine: passOn };
    });
  }
}

/** @param {any} error */
function messageOf(error) {
  // Node wraps the errors of several addresses.
  const inner = error?.errors?.[0];
  return String(inner?.message ?? error?.message ?? error);
}

module.exports = { Members };
