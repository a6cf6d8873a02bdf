/** @param {unknown} value */
export function freezeData(value: unknown): void;
/**
 * Returns a function that gets each new value, and watches the newest one until the first warning.
 * @param {() => boolean} isClosed
 * @param {() => void} warn
 * @returns {(value: unknown) => void}
 */
export function watchingWrites(isClosed: () => boolean, warn: () => void): (value: unknown) => void;
