/** Writes cache files in the background, one after another. */
'use strict';

/** @typedef {import('./follower.js').Content} Content */
/** @typedef {import('./follower.js').Follower<any>} AnyFollower */

class CacheWriter {
  /** @type {Map<AnyFollower, Content | undefined>} */
  #unwritten = new Map();
  /** @type {Promise<void> | undefined} */
  #writing;

  /**
   * Of several contents of a value that wait, only the last one is written.
   * @param {AnyFollower} follower
   * @param {Content | undefined} content undefined removes the file
   */
  keep(follower, content) {
    if (!follower.bound.cacheFile) return;
    this.#unwritten.set(follower, content);
    this.#writing ??= this.#writeAll();
  }

  async flush() {
    await this.#writing;
  }

  async #writeAll() {
    await undefined;
    for (const [follower, content] of this.#unwritten) {
      this.#unwritten.delete(follower);
      const { cacheFile, session } = follower.bound;
      try {
        if (content) await cacheFile?.write({ ...content, cluster: session.members.cluster.id });
        else await cacheFile?.remove();
        follower.update({ cacheTrouble: undefined });
      } catch (error) {
        const { message } = /** @type {Error} */ (error);
        if (!follower.status.cacheTrouble) session.logger.warn(`the last valid value is not cached: ${message}`);
        follower.update({ cacheTrouble: message });
      }
    }
    this.#writing = undefined;
  }
}

module.exports = { CacheWriter };
