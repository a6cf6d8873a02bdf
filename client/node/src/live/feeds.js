/** The feeds of a client, and which live value belongs to which. */
'use strict';

const { Feed } = require('./feed.js');

/** @typedef {import('./address.js').Address} Address */
/** @typedef {import('./follower.js').Follower<any>} AnyFollower */

const NAME = '[A-Za-z0-9][\\w.-]{0,62}';
const USUAL_NAME = new RegExp(`^${NAME}/${NAME}$`);
const USUAL_SECRET = new RegExp(`^${NAME}(/${NAME})+(@${NAME})?$`);

class Feeds {
  #session;
  /** @type {Map<string, Feed>} */
  #feeds = new Map();
  /**
   * The first document. Secrets have no target, and use its stream so that they change together with its documents.
   * @type {Address | undefined}
   */
  #first;
  #hasMixedStreams = true;

  /** @param {import('../session.js').Session} session */
  constructor(session) {
    this.#session = session;
  }

  get followers() {
    return [...this.#feeds.values()].flatMap((feed) => feed.followers);
  }

  /** @param {AnyFollower} follower */
  add(follower) {
    const { address } = follower.bound;
    if (!this.#first && address.kind !== 'secret' && isUsual(address) && !isPlainFlags(address)) {
      this.#moveSecrets(() => (this.#first = address));
    }
    const lead = this.#leadOf(address);
    const key = keyOf(lead);
    const feed = this.#feeds.get(key) ?? new Feed(this.#session, lead, this.#headers(lead));
    this.#feeds.set(key, feed);
    feed.add(follower);
  }

  /** @param {AnyFollower} follower */
  remove(follower) {
    const key = keyOf(this.#leadOf(follower.bound.address));
    const feed = this.#feeds.get(key);
    feed?.remove(follower);
    if (!feed?.isEmpty) return;
    this.#feeds.delete(key);
    void feed.close();
  }

  /**
   * Returns the number of a stream that has all changes before this call.
   * @param {AnyFollower} follower
   */
  refresh(follower) {
    return this.#feeds.get(keyOf(this.#leadOf(follower.bound.address)))?.refresh() ?? 0;
  }

  /** Gives the secrets a stream without documents. */
  separateSecrets() {
    this.#session.logger.warn('the agent or member sends secrets apart from documents, so they do not change together');
    this.#moveSecrets(() => (this.#hasMixedStreams = false));
  }

  async close() {
    const feeds = [...this.#feeds.values()];
    for (const follower of this.followers) follower.end();
    this.#feeds.clear();
    await Promise.all(feeds.map((feed) => feed.close()));
  }

  /**
   * The address that selects the feed of a live value.
   * @param {Address} address
   */
  #leadOf(address) {
    const joinsDocuments = address.kind === 'secret' && this.#hasMixedStreams && isUsual(address);
    return joinsDocuments ? (this.#first ?? address) : address;
  }

  /** @param {() => void} change selects another feed for secrets */
  #moveSecrets(change) {
    const secrets = this.followers.filter(({ bound: { address } }) => address.kind === 'secret' && isUsual(address));
    for (const follower of secrets) this.remove(follower);
    change();
    for (const follower of secrets) this.add(follower);
  }

  /** @param {Address} address */
  #headers(address) {
    const { settings, process } = this.#session;
    /** @type {Record<string, string>} */
    const headers = {};
    if (address.kind === 'secret') return headers;
    if (!isPlainFlags(address)) headers['Meridian-Flags'] = 'flagd';
    if (settings.instance) headers['Meridian-Instance'] = settings.instance;
    if (settings.instance && !address.target.committedOnly) headers['Meridian-Process'] = process;
    return headers;
  }
}

/**
 * A stream has either the documents `flags` as they are stored, or the definitions for SDKs.
 * @param {Address} address
 */
function isPlainFlags({ kind, document }) {
  return kind === 'document' && document === 'flags';
}

/**
 * Members refuse a whole stream for one invalid name, so a doubtful one gets a stream of its own.
 * @param {Address} address
 */
function isUsual({ kind, application, document }) {
  return kind === 'secret' ? USUAL_SECRET.test(document) : USUAL_NAME.test(`${application}/${document}`);
}

/** @param {Address} address */
function keyOf(address) {
  const doubtful = isUsual(address) ? null : [address.application, address.document];
  return JSON.stringify([address.kind === 'secret', address.target, isPlainFlags(address), doubtful]);
}

module.exports = { Feeds };
