/**
 * Feeds: one stream of events for all documents of a target. That of the first target also has the secrets.
 *
 * Each change of the list of documents needs a new stream, which sends only those that the feed does not know.
 */
'use strict';

const { ALLOW_STALE, CUT_OFF, olderCopy } = require('../connection/stale.js');
const { Pulse } = require('../connection/pulse.js');
const { StreamLoop } = require('../connection/stream-loop.js');
const { MeridianError, unavailable } = require('../errors.js');
const { after, pause } = require('../time.js');
const { targetMessage } = require('./address.js');
const { applyDifference } = require('./difference.js');
const { eventReader } = require('./events.js');
const { Updates } = require('./updates.js');

/** @typedef {import('./address.js').Address} Address */
/** @typedef {import('./events.js').Found} Found */
/** @typedef {import('./follower.js').Follower<any>} AnyFollower */
/** @typedef {import('./follower.js').Link} Link */

/**
 * A document of a feed.
 * @typedef {object} Followed
 * @property {Address} address
 * @property {Set<AnyFollower>} followers
 * @property {string} known the id of the committed document that the followers have; empty to receive it again
 * @property {import('./follower.js').Content} [content]
 * @property {string} [base] the text to which the next difference applies
 * @property {MeridianError} [denial] why the caller may not read it
 * @property {NodeJS.Timeout} [switching] waits until all instances use the next content
 */

// New documents wait for each other. If members need long to open a stream, they wait longer.
const GATHER_MS = { least: 20, most: 1_000 };
const GATHER_TOTAL_MS = { least: 200, most: 4_000 };
// Members before version 0.2 send a heartbeat every 15 seconds.
const SILENCE_MS = 45_000;
// The longest wait for a switch of all instances. The clock of this host may be wrong.
const SWITCH_MS_MAX = 10_000;
const DOCUMENTS_MAX = 4_096;
// Streams and links are numbered across feeds, because secrets move between them.
let lastNumber = 0;

class Feed {
  #session;
  #first;
  #headers;
  #loop;
  #pulse = new Pulse();
  #updates = new Updates();
  /** @type {Map<string, Followed>} */
  #followed = new Map();
  #closing = new AbortController();
  #changedAt = 0;
  /** How long it took until the last stream had sent its documents. */
  #openingMs = 0;
  #readRevision = 0;
  #epoch = 0;
  /** The number of the first stream that `refresh` accepts. */
  #wantedStream = 0;
  #links = 0;
  /** @type {Link | undefined} */
  #link;
  #isWorking = false;
  /** Ends with the first difference that does not fit, because the cause may last. */
  #wantsDifferences = true;

  /**
   * @param {import('../session.js').Session} session
   * @param {Address} first
   * @param {Record<string, string>} headers
   */
  constructor(session, first, headers) {
    this.#session = session;
    this.#first = first;
    this.#headers = { Accept: 'text/event-stream', ...ALLOW_STALE, ...headers };
    this.#loop = new StreamLoop(session.members.size, {
      gather: () => this.#gather(),
      follow: (signal, failures) => this.#follow(signal, failures),
      lost: (error) => this.#lost(error),
    });
  }

  get followers() {
    return [...this.#followed.values()].flatMap((followed) => [...followed.followers]);
  }

  get isEmpty() {
    return this.#followed.size === 0;
  }

  /** @param {AnyFollower} follower */
  add(follower) {
    const { address } = follower.bound;
    const key = keyOf(address.application, address.document);
    if (!this.#followed.has(key) && this.#followed.size >= DOCUMENTS_MAX) {
      throw new MeridianError(`a client follows at most ${DOCUMENTS_MAX} documents of a target`, 'TOO_MANY_DOCUMENTS');
    }
    /** @type {Followed} */
    const followed = this.#followed.get(key) ?? { address, followers: new Set(), known: '' };
    this.#followed.set(key, followed);
    if (followed.followers.has(follower)) return;
    followed.followers.add(follower);
    follower.pulse = this.#pulse;
    if (followed.content && this.#readRevision >= follower.status.readRevision) {
      this.#updates.add(follower, { content: followed.content, link: this.#link });
    } else {
      followed.known = '';
      this.#renew();
    }
  }

  /** @param {AnyFollower} follower */
  remove(follower) {
    const { application, document } = follower.bound.address;
    const key = keyOf(application, document);
    const followed = this.#followed.get(key);
    if (!followed?.followers.delete(follower) || followed.followers.size > 0) return;
    clearTimeout(followed.switching);
    this.#followed.delete(key);
    this.#renew();
  }

  /** Returns the number of a stream that begins after this call, and so has all changes before it. */
  refresh() {
    this.#wantedStream = lastNumber + 1;
    // A stream that is being opened delivers first, so that frequent calls cannot prevent all of them.
    if (this.#isWorking) this.#renew();
    return this.#wantedStream;
  }

  async close() {
    this.#closing.abort();
    for (const followed of this.#followed.values()) clearTimeout(followed.switching);
    await this.#loop.close();
  }

  #renew() {
    this.#changedAt = performance.now();
    this.#isWorking = false;
    this.#loop.open();
  }

  /** Waits for further documents. */
  async #gather() {
    const quietMs = limited(this.#openingMs, GATHER_MS);
    const ends = performance.now() + limited(4 * this.#openingMs, GATHER_TOTAL_MS);
    while (!this.#closing.signal.aborted) {
      const waitMs = Math.min(this.#changedAt + quietMs, ends) - performance.now();
      if (waitMs <= 0) return;
      await pause(waitMs, this.#closing.signal);
    }
  }

  /**
   * @param {AbortSignal} signal
   * @param {number} failures
   */
  #follow(signal, failures) {
    const began = performance.now();
    const stream = (lastNumber += 1);
    /** @type {Map<Followed, Found>} */
    const pending = new Map();
    /** @type {Link} */
    let source = { state: 'connected' };
    const onLine = eventReader({
      onDocument: (application, document, found) => {
        const followed = this.#followed.get(keyOf(application, document));
        if (!followed) return;
        this.#decode(followed, found);
        pending.set(followed, found);
      },
      onSource: (link) => {
        source = link;
        if (this.#isWorking) this.#connected({ ...source, stream });
      },
      onRevision: (readRevision) => {
        const isFirst = !this.#isWorking;
        if (source.trouble?.code === CUT_OFF) this.#rejectOlderCopy(readRevision);
        this.#advance(readRevision, isFirst);
        if (isFirst) {
          this.#openingMs = performance.now() - began;
          this.#isWorking = true;
          this.#connected({ ...source, stream });
          // Members keep reports in memory, and this one may be new or have restarted.
          this.#session.reports.changed();
        }
        for (const [followed, found] of pending) this.#use(followed, found);
        pending.clear();
        this.#loop.working();
        if (stream < this.#wantedStream) this.#renew();
      },
    });
    const documents = [...this.#followed.values()].map(({ address: { application, document }, known }) => {
      return { application, document, ...(known ? { known } : {}) };
    });
    const body = { ...(this.#first.kind === 'secret' ? {} : { target: targetMessage(this.#first.target) }), documents };
    return this.#session.members
      .stream({
        path: '/v1/config/watch',
        body,
        headers: this.#wantsDifferences ? { ...this.#headers, 'Meridian-Differences': 'true' } : this.#headers,
        signal,
        failures,
        pulse: this.#pulse,
        silenceMs: SILENCE_MS,
        onLine,
      })
      .finally(() => (this.#isWorking = false));
  }

  /**
   * Gives a document its whole text, or ends the stream.
   * @param {Followed} followed
   * @param {Found} found
   */
  #decode(followed, { content, difference, isPrepared }) {
    if (content && difference) {
      const text = applyDifference(difference, followed.base ?? '');
      if (text === undefined) {
        const message = 'a difference does not fit its document; asking for whole documents';
        this.#wantsDifferences = false;
        this.#session.logger.info(message);
        throw unavailable(message);
      }
      content.text = text;
    }
    if (isPrepared) return;
    followed.base = content?.text;
    // The stream can end before the round does. The next one must not name the replaced base.
    followed.known = '';
  }

  /**
   * A member that is cut off can lack what another one has sent. That is no restore.
   * @param {number} readRevision
   */
  #rejectOlderCopy(readRevision) {
    const known = this.followers.map(({ status, cachedRevision }) => Math.max(status.readRevision, cachedRevision));
    if (readRevision < Math.max(this.#readRevision, ...known)) throw olderCopy();
  }

  /**
   * @param {number} readRevision
   * @param {boolean} isFirst
   */
  #advance(readRevision, isFirst) {
    const { epoch } = this.#session.members.cluster;
    if (readRevision < this.#readRevision) {
      if (!isFirst) throw unavailable('the member is behind');
      // A new epoch is in the log already.
      if (epoch === this.#epoch) {
        this.#session.logger.warn('the cluster was restored or recovered; live values follow it');
      }
    }
    this.#readRevision = readRevision;
    this.#epoch = epoch;
  }

  /**
   * @param {Followed} followed
   * @param {Found} found
   */
  #use(followed, found) {
    const { id, content, error, isPrepared, switchAt } = found;
    clearTimeout(followed.switching);
    followed.known = '';
    followed.denial = error?.status === 404 ? undefined : error;
    if (content) content.readRevision = this.#readRevision;
    const waitMs = Math.min(switchAt - Date.now(), SWITCH_MS_MAX);
    if (!content) {
      followed.content = undefined;
      this.#send(followed, error?.status === 404 ? { missing: { revision: this.#readRevision, error } } : {});
    } else if (waitMs > 0) {
      followed.switching = after(waitMs, () => this.#use(followed, { ...found, switchAt: 0 })).unref();
    } else if (isPrepared) {
      this.#send(followed, { prepared: content });
    } else {
      followed.content = content;
      // Each stream sends a document of a rollout again, and after an upgrade the definitions instead of plain flags.
      const isPlain = followed.address.kind === 'flags' && this.#session.members.lacksHeartbeats;
      if (content.rollout === undefined && !isPlain) followed.known = id;
      this.#send(followed, { content });
    }
  }

  /**
   * @param {Followed} followed
   * @param {import('./updates.js').Update} update
   */
  #send({ followers, denial }, update) {
    /** @type {Link | undefined} */
    const link = denial ? { state: 'stale', trouble: denial, order: this.#links } : this.#link;
    for (const follower of followers) this.#updates.add(follower, { ...update, link });
  }

  /** @param {Link} link */
  #connected(link) {
    this.#link = { ...link, order: (this.#links = lastNumber += 1) };
    for (const followed of this.#followed.values()) this.#send(followed, {});
  }

  /** @param {MeridianError} error */
  #lost(error) {
    const secrets = [...this.#followed.values()].filter(({ address }) => address.kind === 'secret').length;
    // Earlier agents and members refuse the whole stream. The secrets must not end the documents.
    if (secrets > 0 && this.#first.kind !== 'secret' && (error.status === 400 || error.code === 'NOT_SERVED')) {
      this.#session.feeds.separateSecrets();
      return;
    }

    // Members and agents before version 0.2 take `$secret` for an invalid name of an application.
    const isOld = secrets > 0 && error.status === 400 && error.message.includes('"$secret"');
    const upgrade = 'following secrets needs members and agents of version 0.2: upgrade them, or use secretGet';
    const trouble = isOld ? new MeridianError(upgrade, 'UPGRADE_NEEDED', error.status) : error;
    this.#link = { state: 'stale', trouble, order: (this.#links = lastNumber += 1) };
    for (const follower of this.followers) follower.setLink(this.#link);
  }
}

/**
 * @param {number} value
 * @param {{ least: number, most: number }} limits
 */
function limited(value, { least, most }) {
  return Math.min(Math.max(value, least), most);
}

/**
 * @param {string} application
 * @param {string} document
 */
function keyOf(application, document) {
  return `${application}/${document}`;
}

module.exports = { Feed };
