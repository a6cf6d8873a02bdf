/**
 * The texts of the fields of a JSON object, in which numbers are not rounded.
 * @param {string} text
 * @returns {Record<string, string>}
 */
export function fieldTexts(text: string): Record<string, string>;
/**
 * Parses JSON. Integers that a number cannot hold become a `bigint` instead of being rounded.
 * @param {string} text
 * @returns {any}
 */
export function parseJson(text: string): any;
