export type FlagAnswer = import("./answer.js").FlagAnswer;
export class RemoteFlags {
    /**
     * @param {import('../session.js').Session} session
     * @param {string} path that of OFREP for the application
     * @param {string} name for the log
     */
    constructor(session: import("../session.js").Session, path: string, name: string);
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
