export type Test = (value: any) => boolean;
/** @typedef {(value: any) => boolean} Test */
/** @type {Record<string, (one: number, other: number) => boolean>} */
export const RELATIONS: Record<string, (one: number, other: number) => boolean>;
/**
 * All of the tests must hold. Fails for an unknown one.
 * @param {Record<string, unknown>} tests
 * @returns {Test}
 */
export function compileTests(tests: Record<string, unknown>): Test;
/**
 * @param {string} relation
 * @param {string} text
 * @returns {Test}
 */
export function versionTest(relation: string, text: string): Test;
