export type Bytes = import("./entry.js").Bytes;
export type Entry = import("./entry.js").Entry;
export type Keys = import("./keys.js").Keys;
/** An election. Candidates lead in the order of their arrival. */
export class Election {
    /**
     * Use `Keys.election`.
     * @param {Keys} keys
     * @param {Bytes} name
     */
    constructor(keys: Keys, name: Bytes);
    /**
     * Waits until this candidate leads. The signal only ends the wait, with its reason.
     * @param {Bytes} value what others see of the leader, such as its address
     * @param {{ ttl?: number, signal?: AbortSignal }} [options] `ttl`: the seconds that it outlasts a crash; default 10
     */
    campaign(value: Bytes, options?: {
        ttl?: number;
        signal?: AbortSignal;
    }): Promise<Leadership>;
    /**
     * The key of the leader with its value; undefined if nobody leads. Its `createRevision` is the fencing token.
     * @returns {Promise<Entry | undefined>}
     */
    leader(): Promise<Entry | undefined>;
    /**
     * The present result of `leader`, and then each new one, for `for await`. Outages only delay the results. After a
     * compaction or restore, it continues with the present leader. The loop ends with the client.
     * @param {{ signal?: AbortSignal }} [options] ends the loop with its reason
     * @returns {AsyncGenerator<Entry | undefined, void, void>}
     */
    observe(options?: {
        signal?: AbortSignal;
    }): AsyncGenerator<Entry | undefined, void, void>;
    #private;
}
/** @typedef {import('./entry.js').Bytes} Bytes */
/** @typedef {import('./entry.js').Entry} Entry */
/** @typedef {import('./keys.js').Keys} Keys */
/** The lead in an election, until `resign` or its loss. `token`, `held` and `signal` are those of a lock. */
export class Leadership extends Lock {
    /**
     * Use `Election.campaign`.
     * @param {Buffer} prefix
     * @param {import('./lease.js').Lease} lease
     * @param {Keys} keys
     */
    constructor(prefix: Buffer, lease: import("./lease.js").Lease, keys: Keys);
    /**
     * Replaces the leader's value without a new election. Fails with the code `LEASE_LOST` if the lead is lost.
     * @param {Bytes} value
     */
    proclaim(value: Bytes): Promise<void>;
    /** Lets the next candidate lead; the same as `close`. */
    resign(): Promise<void>;
    #private;
}
import { Lock } from "./lock.js";
