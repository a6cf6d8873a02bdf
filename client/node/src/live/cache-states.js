/**
 * States in the cache: copies of the documents that a program had at the same time (`docs/formats.md`).
 *
 * The files of single documents are replaced one by one, and by different programs, so together they can be a state
 * that has never existed. A client cannot know which documents a program will open next. So after each start from the
 * cache, all values that no member has sent get their contents from the newest state that has most of them.
 */
'use strict';

const { rm, stat } = require('node:fs/promises');

const { shortHash } = require('./cache-owner.js');

/** @typedef {import('./follower.js').Content} Content */
/** @typedef {import('./follower.js').Follower<any>} AnyFollower */
/** @typedef {import('./cache-owner.js').OwnFile} OwnFile */
/** @typedef {Map<string, Content>} State documents by their keys */
/** @typedef {{ follower: AnyFollower, file: OwnFile }} Cached */

const STATES_MAX = 64;

/** The states of the live values of a client, for each folder. */
class CacheStates {
  #session;
  /** @type {Map<string, State>} */
  #written = new Map();
  /**
   * The states of the values that are from the cache.
   * @type {Map<string, State>}
   */
  #fitted = new Map();
  #fitting = Promise.resolve();
  #hasWarned = false;

  /** @param {import('../session.js').Session} session */
  constructor(session) {
    this.#session = session;
  }

  /** Starts to write the values that are current and committed. */
  keep() {
    for (const [folder, cached] of this.#byFolder()) {
      const current = cached.flatMap((one) => {
        const content = one.follower.committed;
        return content ? [{ ...one, content }] : [];
      });
      if (current.length > 1) this.#session.cacheWriter.add(folder, () => this.#write(current));
    }
  }

  /** Gives the values that are from the disk the contents of one state. */
  fit() {
    this.#fitting = this.#fitting.then(async () => {
      for (const cached of this.#byFolder().values()) await this.#fit(cached.filter((one) => one.follower.isFromDisk));
    });
    return this.#fitting;
  }

  #byFolder() {
    /** @type {Map<string, Cached[]>} */
    const folders = new Map();
    for (const follower of this.#session.feeds.followers) {
      const file = follower.bound.cacheFile;
      if (!file) continue;
      if (!folders.has(file.folder)) folders.set(file.folder, []);
      folders.get(file.folder)?.push({ follower, file });
    }
    return folders;
  }

  /** @param {Cached[]} cached */
  async #fit(cached) {
    const keys = [...new Set(cached.map(({ file }) => file.key))];
    const beside = cached[0]?.file;
    if (!beside || keys.length < 2) return;

    let state = this.#fitted.get(beside.folder) ?? new Map();
    if (countIn(state, keys) < keys.length) state = await bestFor(beside, keys);
    this.#fitted.set(beside.folder, state);
    if (countIn(state, keys) < keys.length) {
      this.#session.logger.warn('no program has cached all these documents together; they may not fit');
    }

    const fitting = cached.filter(({ file }) => state.has(file.key));
    const replacements = await Promise.all(
      fitting.map(({ follower, file }) => follower.examineCached(/** @type {Content} */ (state.get(file.key)))),
    );
    for (const replace of replacements) replace();
    for (const { follower } of cached) void follower.callBack();
  }

  /** @param {(Cached & { content: Content })[]} current */
  async #write(current) {
    // A document may have been deleted meanwhile.
    const kept = current.filter(({ follower }) => follower.committed);
    const state = new Map(kept.map(({ file, content }) => [file.key, content]));
    const beside = kept[0]?.file;
    if (!beside || state.size < 2) return;
    const before = [...(this.#written.get(beside.folder) ?? [])];
    if (before.length === state.size && before.every(([key, content]) => state.get(key) === content)) return;

    const [revision, cluster] = [readRevisionOf(state), this.#session.members.cluster.id];
    try {
      const entry = { text: encode(state), revision, readRevision: revision, cluster, binary: [] };
      await beside.ofState(idOf(state)).write(entry);
      this.#written.set(beside.folder, state);
      // A state with other documents stays: the next start may need those, too.
      const hasGrown = before.length > 0 && before.length < state.size && before.every(([key]) => state.has(key));
      if (hasGrown) await beside.ofState(idOf(new Map(before))).remove();
    } catch (error) {
      const { message } = /** @type {Error} */ (error);
      if (!this.#hasWarned) this.#session.logger.warn(`the documents are not cached together: ${message}`);
      this.#hasWarned = true;
    }
    await removeOldest(await beside.statePaths()).catch(() => {});
  }
}

/**
 * Takes a document out of all states. The others still belong together.
 * @param {OwnFile} document
 */
async function removeFromStates(document) {
  for (const file of await document.states()) {
    const { entry, stored } = await readStored(file);
    if (!entry || !(document.key in stored)) continue;
    delete stored[document.key];
    if (Object.keys(stored).length < 2) await file.remove();
    // If the write fails, as on a full disk, the deleted value must still leave.
    else await file.write({ ...entry, text: JSON.stringify(stored) }).catch(() => file.remove());
  }
}

/**
 * The newest of the states that have most of these documents; empty if none has two.
 * @param {OwnFile} beside
 * @param {string[]} keys
 */
async function bestFor(beside, keys) {
  /** @type {State} */
  let best = new Map();
  for (const file of await beside.states()) {
    const state = await read(file);
    const lead = countIn(state, keys) - countIn(best, keys) || readRevisionOf(state) - readRevisionOf(best);
    if (countIn(state, keys) > 1 && lead > 0) best = state;
  }
  return best;
}

/**
 * @param {State} state
 * @param {string[]} keys
 */
function countIn(state, keys) {
  return keys.filter((key) => state.has(key)).length;
}

/** @param {string[]} paths */
async function removeOldest(paths) {
  if (paths.length <= STATES_MAX) return;
  const files = await Promise.all(paths.map(async (path) => ({ path, time: (await stat(path)).mtimeMs })));
  for (const { path } of files.sort((a, b) => b.time - a.time).slice(STATES_MAX)) await rm(path);
}

/** @param {State} state */
function idOf(state) {
  return shortHash([...state.keys()].sort().join());
}

/** @param {State} state */
function readRevisionOf(state) {
  return Math.max(...[...state.values()].map(({ readRevision }) => readRevision));
}

/** @param {State} state */
function encode(state) {
  const documents = [...state].map(([key, { text, revision, readRevision, binary }]) => [
    key,
    { text, revision, read_revision: readRevision, binary },
  ]);
  return JSON.stringify(Object.fromEntries(documents));
}

/**
 * The file's entry and its documents as JSON; none if it cannot be used.
 * @param {OwnFile} file
 */
async function readStored(file) {
  try {
    const entry = await file.read();
    return { entry, stored: JSON.parse(entry?.text ?? '{}') };
  } catch {
    return { entry: undefined, stored: {} };
  }
}

/**
 * @param {OwnFile} file
 * @returns {Promise<State>} empty if it cannot be used
 */
async function read(file) {
  try {
    const documents = Object.entries((await readStored(file)).stored);
    return new Map(
      documents.map(([key, { text, revision, read_revision: readRevision, binary }]) => [
        key,
        // Other clients may have kept line feeds between values.
        { text: text.replaceAll('\n', ''), revision, readRevision, binary, sha256: '', masked: [], rollout: undefined },
      ]),
    );
  } catch {
    return new Map();
  }
}

module.exports = { CacheStates, removeFromStates };
