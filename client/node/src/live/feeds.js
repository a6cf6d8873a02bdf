/** The feeds of a client, and which live value belongs to which. */
'use strict';

const { Feed } = require('./feed.js');

/** @typedef {import('./address.js').Address} Address */
/** @typedef {import('./follower.js').Follower<any>} AnyFollower */

const NAME = '[A-Za-z0-9][\\w.-]{0,62}';
const USUAL_NAME = new RegExp(`^${NAME}/${NAME}$`);
const USUAL_SECRET = new RegExp(`^${NAME}/${NAME}(@${NAME})?$`);

class Feeds {
  #session;
  /** @type {Map<string, Feed>} */
  #feeds = new Map();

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
    const key = keyOf(address);
    const feed = this.#feeds.get(key) ?? new Feed(this.#session, address, this.#headers(address));
    this.#feeds.set(key, feed);
    feed.add(follower);
  }

  /** @param {AnyFollower} follower */
  remove(follower) {
    const key = keyOf(follower.bound.address);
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
    return this.#feeds.get(keyOf(follower.bound.address))?.refresh() ?? 0;
  }

  async close() {
    const feeds = [...this.#feeds.values()];
    for (const follower of this.followers) follower.end();
    this.#feeds.clear();
    await Promise.all(feeds.map((feed) => feed.close()));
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

/** @param {Address} address */
function keyOf(address) {
  const isSecret = address.kind === 'secret';
  const name = isSecret ? address.document : `${address.application}/${address.document}`;
  // Members refuse a whole stream for one invalid name, so a doubtful one gets a stream of its own.
  const doubtful = (isSecret ? USUAL_SECRET : USUAL_NAME).test(name) ? null : [name];
  return JSON.stringify([isSecret, address.target, isPlainFlags(address), doubtful]);
}

module.exports = { Feeds };
