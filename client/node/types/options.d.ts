/**
 * Fails for unknown options, so that a misspelt one is not silently replaced by its default.
 * @param {string} call
 * @param {unknown} options
 * @param {readonly string[]} known
 */
export function checkOptions(call: string, options: unknown, known: readonly string[]): void;
/**
 * Fails unless a value is a whole number of at least `least`.
 * @param {string} name
 * @param {number} value
 */
export function checkWhole(name: string, value: number, least?: number): void;
