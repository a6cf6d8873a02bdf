/**
 * Applies revisions to the live values of a feed: first all checks, then all values at once, then the callbacks.
 *
 * Checks can be asynchronous. Revisions that arrive meanwhile are combined, so each value has one waiting update.
 */
'use strict';

/** @typedef {import('./follower.js').Content} Content */
/** @typedef {import('./follower.js').Follower<any>} AnyFollower */

/**
 * @typedef {object} Update
 * @property {Content} [content]
 * @property {Content} [prepared] to be checked, but not used yet
 * @property {{ revision: number, error: import('../errors.js').MeridianError }} [missing]
 * @property {import('./follower.js').Link} [link]
 */

class Updates {
  /** @type {Map<AnyFollower, Update>} */
  #waiting = new Map();
  #isApplying = false;

  /**
   * Updates that are added without an `await` between them are applied together.
   * @param {AnyFollower} follower
   * @param {Update} update
   */
  add(follower, update) {
    const earlier = this.#waiting.get(follower);
    const replacesContent = update.content || update.missing;
    this.#waiting.set(follower, replacesContent ? { link: earlier?.link, ...update } : { ...earlier, ...update });
    if (!this.#isApplying) void this.#applyAll();
  }

  async #applyAll() {
    this.#isApplying = true;
    try {
      await undefined;
      while (this.#waiting.size > 0) {
        const updates = [...this.#waiting];
        this.#waiting.clear();
        await applyTogether(updates);
      }
    } finally {
      this.#isApplying = false;
    }
  }
}

/** @param {[AnyFollower, Update][]} updates */
async function applyTogether(updates) {
  const examined = updates.map(async ([follower, update]) => {
    const verdict = update.content && (await follower.examine(update.content));
    const preparation = update.prepared && (await follower.examine(update.prepared));
    return { follower, ...update, verdict, preparation };
  });
  const open = (await Promise.all(examined)).filter(({ follower }) => !follower.hasEnded);
  for (const { follower, content, verdict, prepared, preparation, missing, link } of open) {
    if (content && verdict) follower.commit(content, verdict);
    if (missing) follower.missing(missing.revision, missing.error);
    if (prepared && preparation) follower.prepare(prepared, preparation);
    if (link) follower.setLink(link);
  }
  for (const { follower } of open) void follower.callBack();
  open[0]?.follower.binding?.session.cacheStates.keep();
}

module.exports = { Updates };
