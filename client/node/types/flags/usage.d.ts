export class Usage {
    /**
     * @param {import('../session.js').Session} session
     * @param {import('../live/address.js').Address} address
     */
    constructor(session: import("../session.js").Session, address: import("../live/address.js").Address);
    /**
     * @param {string} flag
     * @param {string} [variant] empty for the program's default
     */
    count(flag: string, variant?: string, times?: number): void;
    /** Returns false if no member has answered. */
    flush(): Promise<boolean>;
    /** The request for the counts that are not on their way yet. */
    lastCalls(): {
        method: string;
        path: string;
        body: {
            environment: string;
            flags: {
                flag: string;
                variants: {
                    variant: string;
                    count: number;
                }[];
            }[];
        };
        timeoutMs: number;
    }[];
    #private;
}
