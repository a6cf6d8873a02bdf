/**
 * All readers of a live value share its arrays and objects, so one that writes to them changes the value for the
 * others. Freezing prevents this. Otherwise a comparison in the background notices it, at no cost for reading.
 */
'use strict';

const { after } = require('../time.js');

// The pause doubles, because most programs that write do so soon after they get a value.
const [PAUSE_MS_MIN, PAUSE_MS_MAX] = [100, 60_000];

/**
 * The arrays and plain objects of a value. Instances of classes may need to change their state.
 * @param {unknown} value
 */
function partsOf(value) {
  /** @type {(part: unknown) => part is object} */
  const isData = (part) =>
    Boolean(part) && [Array.prototype, Object.prototype, null].includes(Object.getPrototypeOf(part));

  // A set visits each part once, including those that are added during the loop.
  const parts = new Set([value].filter(isData));
  for (const part of parts) for (const inner of fieldsOf(part)) if (isData(inner)) parts.add(inner);
  return [...parts];
}

/**
 * Runs no getter, which a schema's transformation may have added.
 * @param {object} part
 * @returns {unknown[]}
 */
function fieldsOf(part) {
  if (Array.isArray(part)) return [...part];
  return Object.keys(part).map((name) => Object.getOwnPropertyDescriptor(part, name)?.value);
}

/** @param {unknown} value */
function freezeData(value) {
  for (const part of partsOf(value)) Object.freeze(part);
}

/**
 * Returns a function that gets each new value, and watches the newest one until the first warning.
 * @param {() => boolean} isClosed
 * @param {() => void} warn
 * @returns {(value: unknown) => void}
 */
function watchingWrites(isClosed, warn) {
  /** @type {NodeJS.Timeout | undefined} */
  let timer;
  let isWarned = false;

  return (value) => {
    clearTimeout(timer);
    if (isWarned) return;
    const copies = partsOf(value).map((part) => ({ part, fields: fieldsOf(part) }));

    /** @param {number} ms */
    const compareAfter = (ms) => {
      timer = after(ms, () => {
        isWarned = copies.some(hasChanged);
        if (isWarned) warn();
        else if (!isClosed()) compareAfter(Math.min(2 * ms, PAUSE_MS_MAX));
      }).unref();
    };
    compareAfter(PAUSE_MS_MIN);
  };
}

/** @param {{ part: object, fields: unknown[] }} copy */
function hasChanged({ part, fields }) {
  const now = fieldsOf(part);
  return now.length !== fields.length || now.some((field, at) => !Object.is(field, fields[at]));
}

module.exports = { freezeData, watchingWrites };
