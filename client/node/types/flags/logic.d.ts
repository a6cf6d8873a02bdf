export type Expression = (attributes: unknown[]) => any;
/**
 * The variant that the rules choose: null if none applies, undefined if only a member knows.
 */
export type Rules = (context: import("./context.js").FlagContext) => string | null | undefined;
/** @typedef {(attributes: unknown[]) => any} Expression */
/**
 * The variant that the rules choose: null if none applies, undefined if only a member knows.
 * @typedef {(context: import('./context.js').FlagContext) => string | null | undefined} Rules
 */
/**
 * Fails for an unknown operator.
 * @param {unknown} targeting
 * @param {Record<string, unknown>} evaluators the targets of `$ref`
 * @param {(problem: string) => void} warn
 * @returns {Rules}
 */
export function compileRules(targeting: unknown, evaluators: Record<string, unknown>, warn: (problem: string) => void): Rules;
