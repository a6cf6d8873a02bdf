/** Writes cache files in the background, one after another. */
'use strict';

const { removeFromStates } = require('./cache-states.js');

/** @typedef {import('./follower.js').Content} Content */
/** @typedef {import('./follower.js').Follower<any>} AnyFollower */

class CacheWriter {
  /** @type {Map<unknown, () => Promise<void>>} */
  #unwritten = new Map();
  /** @type {Promise<void> | undefined} */
  #writing;

  /**
   * @param {AnyFollower} follower
   * @param {Content | undefined} content undefined removes the file
   */
  keep(follower, content) {
    const { cacheFile, session } = follower.bound;
    if (!cacheFile) return;
    this.add(follower, async () => {
      try {
        if (content) await cacheFile.write({ ...content, cluster: session.members.cluster.id });
        else await cacheFile.remove().then(() => removeFromStates(cacheFile));
        follower.update({ cacheTrouble: undefined });
      } catch (error) {
        const { message } = /** @type {Error} */ (error);
        if (!follower.status.cacheTrouble) session.logger.warn(`the last valid value is not cached: ${message}`);
        follower.update({ cacheTrouble: message });
      }
    });
  }

  /**
   * Of several writes with the same key that wait, only the last one is made.
   * @param {unknown} key
   * @param {() => Promise<void>} write it must not fail
   */
  add(key, write) {
    this.#unwritten.set(key, write);
    this.#writing ??= this.#writeAll();
  }

  async flush() {
    await this.#writing;
  }

  async #writeAll() {
    await undefined;
    for (const [key, write] of this.#unwritten) {
      this.#unwritten.delete(key);
      await write();
    }
    this.#writing = undefined;
  }
}

module.exports = { CacheWriter };
