/**
 * Feeds: one stream of events for all documents of a target.
 *
 * All values of one revision are replaced before the callbacks see the first of them. Members of versions without `/v1/config/watch` have one
 * stream for each document.
 */

import { MeridianError, errorOfAnswer, unavailable } from './errors.js';
import { nameOf, targetMessage } from './follower.js';
import { Pauses, requestedPause } from './members.js';
import { fieldTexts } from './parse.js';

/** @typedef {import('./follower.js').Address} Address */
/** @typedef {import('./follower.js').Content} Content */
/** @typedef {import('./follower.js').Follower<any>} AnyFollower */

// New documents wait for each other, because each change of the list needs a new stream. If members need long to open one, they wait longer.
const GATHER_MS = [20, 1_000];
const GATHER_TOTAL_MS = [200, 4_000];
/**
 * The state of live values for the source that an agent names.
 * @type {Record<string, import('./follower.js').State>}
 */
const STATES = { member: 'connected', memory: 'stale', disk: 'from-cache' };
const PERMANENT_PAUSE_MS = 5_000;
// How long a stream must work until the next pause is short again.
const LASTING_MS = 5_000;
// The longest wait for a switch of all instances. The clock of this host may be wrong.
const SWITCH_MS_MAX = 10_000;

/**
 * A document of a feed.
 * @typedef {object} Followed
 * @property {Address} address
 * @property {Set<AnyFollower>} followers
 * @property {string} event the id of the last event
 * @property {string} known that of the committed document which the followers use; empty to receive the document again
 * @property {Content} [content]
 */

/**
 * What a feed needs of its client.
 * @typedef {object} FeedOwner
 * @property {import('./members.js').Members} members
 * @property {import('./settings.js').Logger} logger
 * @property {(follower: AnyFollower) => void} callBack
 * @property {(feed: Feed) => void} split replaces the feed by one for each document
 */

/** Follows the documents of one target, or one document. */
export class Feed {
  #owner;
  #headers;
  /** Whether the feed has one document only. */
  #isSingle;
  /** @type {Map<string, Followed>} */
  #followed = new Map();
  #abort = new AbortController();
  #isRunning = false;
  #isClosed = false;
  #changes = 0;
  #changedAt = 0;
  #readRevision = 0;
  /** How long it took until the last stream had sent its documents. */
  #openingMs = 0;
  /** @type {import('./follower.js').State} */
  #state = 'connected';
  /** @type {Set<NodeJS.Timeout>} */
  #switches = new Set();
  /** Ends the present pause. */
  #wake = () => {};
  /** @type {Promise<void>} */
  #ended = Promise.resolve();

  /**
   * @param {FeedOwner} owner
   * @param {Record<string, string>} headers
   * @param {boolean} isSingle
   */
  constructor(owner, headers, isSingle) {
    this.#owner = owner;
    this.#headers = headers;
    this.#isSingle = isSingle;
  }

  /** All followers. */
  get followers() {
    return [...this.#followed.values()].flatMap((followed) => [...followed.followers]);
  }

  /** @param {AnyFollower} follower */
  add(follower) {
    const address = /** @type {Address} */ (follower.address);
    const key = keyOf(address.application, address.document);
    const followed = this.#followed.get(key) ?? { address, followers: new Set(), event: '', known: '' };
    this.#followed.set(key, followed);
    followed.followers.add(follower);
    if (followed.content && followed.content.readRevision >= follower.status.readRevision) {
      if (follower.offer(followed.content)) this.#owner.callBack(follower);
      follower.connected(this.#state);
    } else {
      this.#renew();
    }
    if (!this.#isRunning && !this.#isClosed) {
      this.#isRunning = true;
      this.#ended = this.#run();
    }
  }

  /** @param {AnyFollower} follower */
  remove(follower) {
    const address = /** @type {Address} */ (follower.address);
    const key = keyOf(address.application, address.document);
    const followed = this.#followed.get(key);
    if (!followed?.followers.delete(follower) || followed.followers.size > 0) return;
    this.#followed.delete(key);
    this.#renew();
  }

  async close() {
    this.#isClosed = true;
    for (const timer of this.#switches) clearTimeout(timer);
    this.#renew();
    await this.#ended;
  }

  /** Ends the present stream, because the list of documents has changed. */
  #renew() {
    this.#changes += 1;
    this.#changedAt = performance.now();
    this.#abort.abort();
    this.#wake();
  }

  /** @param {number} ms */
  #pause(ms) {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms).unref();
      this.#wake = () => {
        clearTimeout(timer);
        resolve(undefined);
      };
    });
  }

  /** Waits for further documents. */
  async #gather() {
    const quietMs = within(GATHER_MS, this.#openingMs);
    const ends = performance.now() + within(GATHER_TOTAL_MS, 4 * this.#openingMs);
    while (!this.#isClosed) {
      const waitMs = Math.min(this.#changedAt + quietMs, ends) - performance.now();
      if (waitMs <= 0) return;
      await this.#pause(waitMs);
    }
  }

  async #run() {
    let pauses = new Pauses();
    // Streams that have failed since a member has sent something, and that have ended since one has lasted.
    let failures = 0;
    let ended = 0;
    let hasNewToken = false;
    /** @type {number | undefined} */
    let worksSince;
    const working = () => {
      worksSince ??= performance.now();
      failures = 0;
      hasNewToken = false;
    };
    while (!this.#isClosed && this.#followed.size > 0) {
      await this.#gather();
      const changes = this.#changes;
      /** @type {MeridianError} */
      let error = unavailable(`${this.#owner.members.endpoint.origin} has ended the stream`);
      try {
        this.#abort = new AbortController();
        worksSince = undefined;
        if (!this.#isClosed) await this.#follow(working);
      } catch (caught) {
        const name = caught instanceof Error ? caught.name : 'an error';
        error = caught instanceof MeridianError ? caught : new MeridianError(`an unexpected answer: ${name}`, 'INVALID_ANSWER');
      }
      if (worksSince !== undefined && performance.now() - worksSince >= LASTING_MS) {
        pauses = new Pauses();
        ended = 0;
      }
      if (this.#changes !== changes || this.#isClosed) continue;
      if (error.status === 401 && !hasNewToken) {
        // The file with the token may have been replaced.
        hasNewToken = true;
        continue;
      }
      if ([404, 405].includes(error.status) && !this.#isSingle) {
        this.#isClosed = true;
        this.#owner.split(this);
        return;
      }
      failures += 1;
      ended += 1;
      // The first failure ends a stream that worked; another member may answer at once.
      if (failures > 1 || !error.isUnavailable) for (const follower of this.followers) follower.lost(error);
      if (!error.isUnavailable) await this.#pause(PERMANENT_PAUSE_MS * (0.5 + Math.random()));
      else await this.#pause(requestedPause(error) + (ended > this.#owner.members.size ? pauses.next() : 10));
    }
    this.#isRunning = false;
  }

  /**
   * Reads one stream to its end.
   * @param {() => void} working called for each complete revision
   */
  async #follow(working) {
    const [first] = this.#followed.values();
    if (!first) return;
    const state = { isFirst: true, documents: /** @type {Found[]} */ ([]), missing: /** @type {Missing[]} */ ([]) };
    const began = performance.now();
    this.#state = 'connected';
    const use = (/** @type {number | undefined} */ readRevision) => {
      const { documents, missing, isFirst } = state;
      if (isFirst) this.#openingMs = performance.now() - began;
      state.documents = [];
      state.missing = [];
      if (readRevision !== undefined) state.isFirst = false;
      this.#use(documents, missing, readRevision, isFirst);
      working();
    };
    const onEvent = (/** @type {import('./members.js').ServerEvent} */ event) => {
      const data = event.data ? JSON.parse(event.data) : undefined;
      if (event.name === 'end') throw reasonOf(data);
      if (event.name === 'source') {
        this.#state = STATES[data.source] ?? 'connected';
        for (const follower of this.followers) follower.connected(this.#state);
        return;
      }
      if (data && event.name !== 'revision') this.#collect(event, data, this.#isSingle ? first : undefined, state);
      if (event.name === 'revision' || this.#isSingle) use(data ? Number(data.read_revision) : undefined);
    };
    const { members } = this.#owner;
    const { signal } = this.#abort;
    if (this.#isSingle) {
      const headers = { ...this.#headers, 'Grpc-Metadata-Hasleader': 'true', ...(first.known ? { 'Last-Event-ID': first.known } : {}) };
      await members.stream(pathOf(first.address), undefined, headers, onEvent, signal);
      return;
    }
    const documents = [...this.#followed.values()].map(({ address, known }) => ({
      application: address.application,
      document: address.document,
      ...(known ? { known } : {}),
    }));
    const body = { target: targetMessage(first.address.target), documents };
    await members.stream('/v1/config/watch', body, this.#headers, onEvent, signal);
  }

  /**
   * @param {import('./members.js').ServerEvent} event
   * @param {any} data
   * @param {Followed | undefined} single
   * @param {{ documents: Found[], missing: Missing[] }} into
   */
  #collect(event, data, single, into) {
    const followed = single ?? this.#followed.get(keyOf(data.application, data.document));
    if (!followed) return;
    // The stream can end before the document is used. The next one must send it again then.
    followed.event = data.id || event.id;
    followed.known = '';
    if (event.name === 'missing') {
      const code = data.problem || 'CONFIG_NOT_FOUND';
      const message = data.message || `${nameOf(followed.address)} is not available: ${code}`;
      into.missing.push({ followed, error: errorOfAnswer(data.status || 404, { code, message }) });
      return;
    }
    const { rollout } = data;
    const content = {
      text: /** @type {string} */ (fieldTexts(event.data)[single ? 'document' : 'content']),
      revision: Number(data.revision),
      readRevision: 0,
      sha256: data.sha256 || data.masked_sha256 || '',
      masked: data.masked ?? [],
      binary: data.binary ?? [],
      rollout: rollout?.change,
    };
    into.documents.push({ followed, id: followed.event, content, isPrepared: Boolean(rollout?.prepare), switchAt: Number(rollout?.from_unix_ms ?? 0) });
  }

  /**
   * Uses the documents of one revision: first all values, then the callbacks.
   * @param {Found[]} documents
   * @param {Missing[]} missing
   * @param {number | undefined} readRevision
   * @param {boolean} isFirst
   */
  #use(documents, missing, readRevision, isFirst) {
    if (readRevision !== undefined) {
      if (readRevision < this.#readRevision) {
        if (!isFirst) throw unavailable('the member is behind');
        this.#owner.logger.warn('the cluster went back to an older state, as after a restore; live values follow it');
      }
      this.#readRevision = readRevision;
    }
    const changed = documents.flatMap((found) => {
      found.content.readRevision = this.#readRevision;
      const wait = found.switchAt - Date.now();
      if (wait > 0) this.#switchLater(found, Math.min(wait, SWITCH_MS_MAX));
      return wait > 0 ? [] : this.#offer(found);
    });
    for (const { followed, error } of missing) {
      followed.content = undefined;
      for (const follower of followed.followers) {
        if (error.status === 404) {
          follower.missing(this.#readRevision, error.message);
          follower.connected(this.#state);
        } else {
          follower.lost(error);
        }
      }
    }
    const lost = new Set(missing.map(({ followed }) => followed));
    if (isFirst) {
      for (const followed of this.#followed.values()) {
        if (!lost.has(followed)) for (const follower of followed.followers) follower.connected(this.#state);
      }
    }
    for (const follower of changed) this.#owner.callBack(follower);
  }

  /**
   * @param {Found} found
   * @returns {AnyFollower[]} the followers whose value has changed
   */
  #offer({ followed, id, content, isPrepared }) {
    const followers = [...followed.followers];
    if (isPrepared) {
      for (const follower of followers) follower.prepare(content);
      return [];
    }
    followed.content = content;
    const changed = followers.filter((follower) => follower.offer(content));
    for (const follower of followers) follower.connected(this.#state);
    // Documents of rollouts are not committed. Each stream sends them again.
    followed.known = content.rollout === undefined ? id : '';
    return changed;
  }

  /**
   * @param {Found} found
   * @param {number} ms
   */
  #switchLater(found, ms) {
    const timer = setTimeout(() => {
      this.#switches.delete(timer);
      // Otherwise a newer document has arrived, for example because the rollout was aborted.
      if (found.followed.event === found.id) for (const follower of this.#offer(found)) this.#owner.callBack(follower);
    }, ms).unref();
    this.#switches.add(timer);
  }
}

/** @typedef {{ followed: Followed, id: string, content: Content, isPrepared: boolean, switchAt: number }} Found */
/** @typedef {{ followed: Followed, error: MeridianError }} Missing */

/**
 * @param {number[]} limits
 * @param {number} value
 */
function within([least = 0, most = 0], value) {
  return Math.min(Math.max(value, least), most);
}

/**
 * @param {string} application
 * @param {string} document
 */
function keyOf(application, document) {
  return `${application}/${document}`;
}

/**
 * Why a member ends a stream.
 * @param {any} data
 */
function reasonOf(data) {
  const status = Number(data.status || 503);
  return errorOfAnswer((data.retry ?? [429, 503].includes(status)) ? 503 : status, data);
}

/**
 * The path of a document.
 * @param {Address} address
 */
export function pathOf({ application, document, target }) {
  const labels = Object.entries(target.labels).map(([name, value]) => `${name}=${value}`);
  const given = Object.entries({ environment: target.environment, region: target.region, labels: labels.join() });
  const query = new URLSearchParams(given.filter(([, value]) => value)).toString();
  return `/v1/config/${encodeURIComponent(application)}/${encodeURIComponent(document)}${query && `?${query}`}`;
}
