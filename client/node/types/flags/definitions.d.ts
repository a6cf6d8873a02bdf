export type FlagAnswer = import("./answer.js").FlagAnswer;
export class Definitions {
    /** @param {any} json */
    constructor({ flagd, extended, needs, remote, disabled }: any);
    /** @type {Map<string, Flag>} */
    flags: Map<string, Flag>;
    /**
     * The flags that only a member evaluates exactly.
     * @type {Set<string>}
     */
    remote: Set<string>;
}
/** @typedef {import('./answer.js').FlagAnswer} FlagAnswer */
/** A flag in flagd's format. It is compiled at its first evaluation. */
export class Flag {
    /**
     * @param {any} definition
     * @param {any} flagd the document that contains it
     * @param {string[] | undefined} attributes
     * @param {boolean} isDisabled for flagd, a disabled flag with an `off` variant is a constant
     */
    constructor(definition: any, flagd: any, attributes: string[] | undefined, isDisabled: boolean);
    /** The first names of the paths that the rules read. */
    attributes: string[] | undefined;
    /**
     * Undefined if only a member knows the result.
     * @param {import('./context.js').FlagContext} context
     * @param {string} name
     * @param {import('./mistakes.js').Warn} warn
     */
    evaluate(context: import("./context.js").FlagContext, name: string, warn: import("./mistakes.js").Warn): import("./answer.js").FlagAnswer | undefined;
    #private;
}
/**
 * Null for the plain document, which members and agents before version 0.2 send.
 * @param {{ text: string }} content
 */
export function parseDefinitions({ text }: {
    text: string;
}): Definitions | null;
