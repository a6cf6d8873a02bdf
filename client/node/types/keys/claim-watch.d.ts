export class ClaimWatch {
    /**
     * @param {import('../session.js').Session} session
     * @param {(kvs: Record<string, string>[]) => void} changed gets the new entries, or only their keys
     */
    constructor(session: import("../session.js").Session, changed: (kvs: Record<string, string>[]) => void);
    /** @type {Set<string>} the keys whose changes arrive at present */
    watched: Set<string>;
    /** @param {string[]} keys none end the stream */
    follow(keys: string[]): void;
    #private;
}
