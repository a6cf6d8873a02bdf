export type FlagAnswer = import("./answer.js").FlagAnswer;
/** @typedef {import('./answer.js').FlagAnswer} FlagAnswer */
export const ALL_FLAGS: "";
export class RemoteFlags {
    /**
     * @param {import('../session.js').Session} session
     * @param {import('../live/address.js').Address} address
     * @param {string} name for the log
     */
    constructor(session: import("../session.js").Session, address: import("../live/address.js").Address, name: string);
    /** Whether the permission for all flags may be missing. Otherwise, status 403 is about the secret of one flag. */
    mayBeDenied: boolean;
    /**
     * Forgets the results of other definitions, also those that are under way.
     * @param {string} version
     */
    useDefinitions(version: string): void;
    /**
     * Notes that members are away, or with undefined that they are back.
     * @param {MeridianError | undefined} trouble
     */
    setTrouble(trouble: MeridianError | undefined): void;
    /**
     * @param {string} name
     * @param {import('./context.js').FlagContext} given
     * @param {string[]} [attributes] those on which the result depends, if they are known
     * @returns {Promise<FlagAnswer>}
     */
    evaluate(name: string, given: import("./context.js").FlagContext, attributes?: string[]): Promise<FlagAnswer>;
    #private;
}
import { MeridianError } from "../errors.js";
