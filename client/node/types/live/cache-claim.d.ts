/** The claim of the tokens of the tenant `default`. */
export const DEFAULT_TOKEN: "token 1";
/**
 * The claim of the present credentials. Fails if they cannot be read.
 * @param {import('../settings.js').Settings} settings
 */
export function claimOf(settings: import("../settings.js").Settings): string;
