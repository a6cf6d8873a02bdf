/**
 * The attributes of a user or request. `targetingKey` identifies the user. Dates count as their ISO text, sets as
 * lists, and maps as objects. The values are `any`, because TypeScript accepts an `interface` only then.
 */
export type FlagContext = {
    targetingKey?: string | number | bigint | undefined;
    [attribute: string]: any;
};
/**
 * The attributes of a user or request. `targetingKey` identifies the user. Dates count as their ISO text, sets as
 * lists, and maps as objects. The values are `any`, because TypeScript accepts an `interface` only then.
 * @typedef {{ targetingKey?: string | number | bigint | undefined, [attribute: string]: any }} FlagContext
 */
export const TARGETING_KEY: "targetingKey";
/**
 * Returns a function that finds an attribute, or null. Dots lead into objects and lists, but an attribute whose own
 * name is the whole path has precedence.
 * @param {string} path
 * @returns {(context: FlagContext) => any}
 */
export function finderOf(path: string): (context: FlagContext) => any;
/**
 * A copy that JSON can express, and that later changes by the program do not affect. Fails for cycles.
 * @param {FlagContext} context
 * @returns {Record<string, unknown>}
 */
export function jsonContext(context: FlagContext): Record<string, unknown>;
/**
 * The user that a targeting key identifies, if any.
 * @param {unknown} given
 * @returns {string | undefined}
 */
export function keyText(given: unknown): string | undefined;
/**
 * A value as JSON has it, without converting its parts. Undefined if JSON omits it.
 * @param {any} value
 * @returns {any}
 */
export function plain(value: any): any;
