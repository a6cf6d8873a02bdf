export class Cluster {
    /** @param {import('../settings.js').Logger} logger */
    constructor(logger: import("../settings.js").Logger);
    epoch: number;
    /** Zero until a member has answered. */
    id: bigint;
    /**
     * The headers with which members of an earlier epoch refuse a request.
     * @returns {Record<string, string>}
     */
    headers(): Record<string, string>;
    /**
     * Fails for an answer of an earlier epoch. Returns whether the client uses another cluster from now on; those that
     * were never restored are not distinguished.
     * @param {import('./answer.js').Headers} headers
     */
    check(headers: import("./answer.js").Headers): boolean;
    #private;
}
