/** Values that all readers share. Writing to them fails, instead of changing them for the others. */
'use strict';

/**
 * Freezes arrays and plain objects with their parts. Instances of classes may need to change their state.
 * @template T
 * @param {T} value
 * @returns {T}
 */
function freezeData(value) {
  // A set visits each part once, including those that are added during the loop.
  /** @type {Set<unknown>} */
  const parts = new Set([value]);
  for (const part of parts) {
    if (!part || ![Array.prototype, Object.prototype, null].includes(Object.getPrototypeOf(part))) continue;
    for (const inner of Object.values(Object.freeze(part))) if (typeof inner === 'object') parts.add(inner);
  }
  return value;
}

module.exports = { freezeData };
