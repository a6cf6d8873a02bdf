/** Writes cache files in the background, one after another. */
'use strict';

/** @typedef {import('./follower.js').Content} Content */
/** @typedef {import('./follower.js').Follower<any>} AnyFollower */

class CacheWriter {
  /** @type {Map<AnyFollower, Content>} */
  #unwritten = new Map();
  /** @type {Promise<void> | undefined} */
  #writing;

  /**
   * Of several contents of a value that wait, only the last one is written.
   * @param {AnyFollower} follower
   * @param {Content} content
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
    for (const [follower, { text, revision, readRevision, binary }] of this.#unwritten) {
      this.#unwritten.delete(follower);
      const { cacheFile, session } = follower.bound;
      try {
        await cacheFile?.write({ text, revision, readRevision, binary, cluster: session.members.cluster.id });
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
