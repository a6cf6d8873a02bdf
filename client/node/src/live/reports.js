/** Reports to the cluster: which content the live values of this process use. They contain no values. */
'use strict';

const { jsonOf } = require('../connection/answer.js');
const { asMeridianError } = require('../errors.js');
const { after } = require('../time.js');
const { targetMessage } = require('./address.js');

/** @typedef {{ documents: Map<string, { status: string }>, takesPart: boolean }} Report */

const DOCUMENTS_MAX = 64;
const PAUSE_AFTER_ERROR_MS = 30_000;
const TIMEOUT_MS = 5_000;
const LAST_TIMEOUT_MS = 1_000;

/** One report for each application, soon after a change and otherwise when members ask for it. */
class Reports {
  #session;
  #spreadMs = 500;
  #number = 0;
  /** @type {Set<string>} */
  #reported = new Set();
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #dueAt = Infinity;
  /** @type {Set<string>} */
  #warnings = new Set();
  #ending = new AbortController();
  #requests = 0;
  #errors = 0;
  #isSending = false;
  #isDue = false;

  /** @param {import('../session.js').Session} session */
  constructor(session) {
    this.#session = session;
  }

  /**
   * Counts a request of the program.
   * @param {boolean} hasFailed
   */
  count(hasFailed) {
    this.#requests += 1;
    if (hasFailed) this.#errors += 1;
  }

  /** Reports soon. Members ask for a delay, so that not all instances report together. */
  changed() {
    this.#schedule(this.#spreadMs * (0.5 + 0.5 * Math.random()));
  }

  /** Removes this process from its instance, when the client is closed. */
  async end() {
    this.#ending.abort();
    clearTimeout(this.#timer);
    if (!this.#session.members.isAway) await this.#sendAll({ timeoutMs: LAST_TIMEOUT_MS, began: performance.now() });
  }

  /** Members know a process from its streams, so it needs a last report even if it ends before its first one. */
  noteFollowed() {
    if (this.#session.settings.instance) for (const name of this.#collect().keys()) this.#reported.add(name);
  }

  /** The requests that remove this process from its instance, when it exits with code 0. */
  lastCalls() {
    if (this.#session.members.isAway) return [];
    this.noteFollowed();
    return [...this.#reported].map((application) => {
      const call = this.#call(application, [], false, this.#nextNumber());
      return { ...call, headers: { ...call.headers, 'Meridian-Exit-Code': '0' } };
    });
  }

  #nextNumber() {
    return (this.#number = Math.max(Date.now() * 1_000, this.#number + 1));
  }

  /**
   * @param {string} application
   * @param {object[]} documents
   * @param {boolean} takesPart
   * @param {number} number
   * @returns {import('../connection/members.js').Call}
   */
  #call(application, documents, takesPart, number) {
    const { settings, process } = this.#session;
    return {
      method: 'PUT',
      path: `/v1/applications/${encodeURIComponent(application)}/instances/${encodeURIComponent(settings.instance)}`,
      headers: { 'Meridian-Process': process },
      body: { documents, number, requests: this.#requests, errors: this.#errors, takes_part: takesPart },
      field: 'interval_seconds',
    };
  }

  /** @param {number} ms */
  #schedule(ms) {
    const dueAt = performance.now() + ms;
    if (!this.#session.settings.instance || this.#ending.signal.aborted || dueAt >= this.#dueAt) return;
    clearTimeout(this.#timer);
    this.#dueAt = dueAt;
    this.#timer = after(ms, () => void this.#report()).unref();
  }

  async #report() {
    this.#dueAt = Infinity;
    this.#isDue = true;
    if (this.#isSending) return;
    this.#isSending = true;
    this.#isDue = false;
    const pauseMs = await this.#sendAll({ timeoutMs: TIMEOUT_MS, signal: this.#ending.signal });
    this.#isSending = false;
    if (this.#isDue) this.#schedule(0);
    else if (this.#reported.size > 0) this.#schedule(pauseMs * (0.9 + 0.1 * Math.random()));
  }

  /**
   * Returns the pause until the next reports.
   * @param {Partial<import('../connection/members.js').Call>} timing
   */
  async #sendAll(timing) {
    const number = this.#nextNumber();
    let pauseMs = Infinity;
    for (const [application, report] of this.#collect()) {
      try {
        pauseMs = Math.min(pauseMs, await this.#send(application, report, number, timing));
      } catch (caught) {
        const { isUnavailable, code, message } = asMeridianError(caught);
        if (isUnavailable || code === 'CLOSED') return PAUSE_AFTER_ERROR_MS;
        this.#warnOnce(code, `cannot report which configuration this instance uses: ${message}`);
        pauseMs = Math.min(pauseMs, PAUSE_AFTER_ERROR_MS);
      }
    }
    return pauseMs;
  }

  /** The reports by application. One without documents removes the last one. */
  #collect() {
    /** @type {Map<string, Report>} */
    const reports = new Map([...this.#reported].map((name) => [name, { documents: new Map(), takesPart: false }]));
    for (const follower of this.#session.feeds.followers) {
      const state = follower.report();
      if (!state) continue;
      const { application, document, target } = follower.bound.address;
      const report = reports.get(application) ?? { documents: new Map(), takesPart: false };
      reports.set(application, report);
      const message = { document, target: targetMessage(target), ...state };
      const key = JSON.stringify([document, message.target]);
      // Of several values of one document, the one with a problem is reported.
      if (!report.documents.has(key) || state.status !== 'applied') report.documents.set(key, message);
      report.takesPart ||= !target.committedOnly;
    }
    return reports;
  }

  /**
   * Returns the interval that the member asks for.
   * @param {string} application
   * @param {Report} report
   * @param {number} number
   * @param {Partial<import('../connection/members.js').Call>} timing
   */
  async #send(application, { documents, takesPart }, number, timing) {
    // Problems come first, because a report has room for only some of many documents.
    const rank = (/** @type {{ status: string }} */ { status }) => Number(status === 'applied');
    const listed = [...documents.values()].sort((one, other) => rank(one) - rank(other)).slice(0, DOCUMENTS_MAX);
    this.#reported.add(application);
    const call = this.#call(application, listed, takesPart, number);
    const { headers, text } = await this.#session.members.request({ ...call, ...timing, isReserved: true });
    if (documents.size === 0) this.#reported.delete(application);
    if (!headers['meridian-processes'] && /** @type {any} */ (require('node:cluster')).isWorker) {
      const advice = 'upgrade them, or give each worker its own instance name';
      this.#warnOnce('workers', `members and agents before version 0.2 take workers for restarts: ${advice}`);
    }
    const answer = jsonOf(text);
    this.#spreadMs = answer?.spread_ms || 0;
    return (answer?.interval_seconds || 60) * 1_000;
  }

  /**
   * @param {string} topic
   * @param {string} text
   */
  #warnOnce(topic, text) {
    if (!this.#warnings.has(topic)) this.#session.logger.warn(text);
    this.#warnings.add(topic);
  }
}

module.exports = { Reports };
