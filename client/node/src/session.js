/** What the parts of a client share: its settings, its connection, and everything that `close` ends. */
'use strict';

const { randomBytes } = require('node:crypto');

const { Members } = require('./connection/members.js');
const { MeridianError, closed, unavailable } = require('./errors.js');
const { forgetAtExit } = require('./exit/hook.js');
const { CacheStates } = require('./live/cache-states.js');
const { CacheWriter } = require('./live/cache-writer.js');
const { Feeds } = require('./live/feeds.js');
const { awaitStream } = require('./live/opening.js');
const { Reports } = require('./live/reports.js');

/** @typedef {import('./live/follower.js').Follower<any>} AnyFollower */
/** @typedef {{ close(): Promise<void> }} Resource */

const RESOURCES_MAX = 65_536;

class Session {
  /** Distinguishes the processes of an instance, which all have the same name. */
  process = randomId();
  cacheWriter = new CacheWriter();
  cacheStates = new CacheStates(this);
  /**
   * The flags of each application, target and cache.
   * @type {Map<string, import('./flags/flags.js').Flags>}
   */
  flags = new Map();
  /** @type {Set<Resource>} */
  #resources = new Set();
  /** @type {Promise<void> | undefined} */
  #closing;

  /**
   * @param {import('./settings.js').Settings} settings
   * @param {Members} [members]
   */
  constructor(settings, members = new Members(settings)) {
    this.settings = settings;
    this.logger = settings.logger;
    this.members = members;
    /** @type {Feeds} */
    this.feeds = new Feeds(this);
    /** @type {Reports} */
    this.reports = new Reports(this);
  }

  get isClosed() {
    return this.#closing !== undefined;
  }

  /**
   * Sends a request of the program.
   * @param {import('./connection/members.js').Call} call
   */
  async request(call) {
    if (this.isClosed) throw closed();
    return this.members.request(call);
  }

  /** @param {AnyFollower} follower */
  follow(follower) {
    if (this.isClosed) throw closed();
    this.feeds.add(follower);
  }

  /**
   * Follows a secret or the definitions of flags, and waits for the first content.
   * @param {AnyFollower} follower
   * @param {{ began: number, timeoutMs: number }} timing
   */
  async awaitFirst(follower, timing) {
    this.follow(follower);
    await awaitStream(follower, timing);
  }

  /**
   * Returns the number of a stream that has all changes before this call.
   * @param {AnyFollower} follower
   */
  refresh(follower) {
    return this.feeds.refresh(follower);
  }

  /** @param {AnyFollower} follower */
  forget(follower) {
    this.feeds.remove(follower);
    this.reports.changed();
  }

  /**
   * Closes a live map, a lease or the like with the client.
   * @param {Resource} resource
   */
  own(resource) {
    if (this.isClosed) throw closed();
    if (this.#resources.size >= RESOURCES_MAX) {
      const message = `a client has at most ${RESOURCES_MAX} live maps and leases: close those that are not needed`;
      throw new MeridianError(message, 'TOO_MANY_RESOURCES');
    }
    this.#resources.add(resource);
  }

  /** @param {Resource} resource */
  release(resource) {
    this.#resources.delete(resource);
  }

  async flush() {
    if (this.isClosed) throw closed();
    const sent = await Promise.all([...this.flags.values()].map((flags) => flags.flush()));
    if (sent.includes(false)) throw unavailable('events or the usage of flags still wait for a member');
  }

  close() {
    return (this.#closing ??= this.#close());
  }

  async #close() {
    const closing = [...this.#resources].map((resource) => resource.close());
    this.reports.noteFollowed();
    await this.feeds.close();
    await Promise.all([...closing, this.cacheWriter.flush(), this.reports.end()]);
    this.members.close();
    forgetAtExit(this);
  }
}

/** A positive number of 63 bits, as text. */
function randomId() {
  return String((randomBytes(8).readBigUInt64BE() >> 1n) | 1n);
}

module.exports = { Session, randomId };
