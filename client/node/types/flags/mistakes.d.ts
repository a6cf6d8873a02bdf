/**
 * Reports a problem of a flag. The text has no values of the context.
 */
export type Warn = (flag: string, problem: string) => void;
/**
 * Reports a problem of a flag. The text has no values of the context.
 * @typedef {(flag: string, problem: string) => void} Warn
 */
export const NO_KEY: "the context identifies no user; set `targetingKey`, in this spelling, to a text, a safe integer or a BigInt";
/**
 * Returns a function that logs the first problem of each flag.
 * @param {import('../session.js').Session} session
 * @param {string} place
 * @returns {Warn}
 */
export function warningOnce(session: import("../session.js").Session, place: string): Warn;
