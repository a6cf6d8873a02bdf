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
    flush(): Promise<void>;
    #private;
}
