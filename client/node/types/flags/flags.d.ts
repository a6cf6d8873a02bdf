export type FlagAnswer = import("./answer.js").FlagAnswer;
export type FlagContext = import("./context.js").FlagContext;
export type Address = import("../live/address.js").Address;
export type Session = import("../session.js").Session;
export class Flags {
    /**
     * The flags that all configurations of a client with this address and cache share.
     * @param {Session} session
     * @param {Address} address
     * @param {string | undefined} cache
     */
    static of(session: Session, address: Address, cache: string | undefined): Flags;
    /**
     * @param {Session} session
     * @param {Address} address
     * @param {string | undefined} cache
     */
    constructor(session: Session, address: Address, cache: string | undefined);
    /**
     * The value is undefined without definitions, and null if members cannot send them.
     * @type {import('../live/follower.js').Follower<import('./definitions.js').Definitions | null | undefined>}
     */
    follower: import("../live/follower.js").Follower<import("./definitions.js").Definitions | null | undefined>;
    warn: import("./mistakes.js").Warn;
    tracking: Tracking;
    /** Waits up to 2 seconds for the definitions, and never fails. */
    open(): Promise<void>;
    /**
     * Never fails. The result is a promise only at the start, and if a member is asked.
     * @param {string} name
     * @param {FlagContext} context
     * @returns {FlagAnswer | Promise<FlagAnswer>}
     */
    evaluate(name: string, context: FlagContext): FlagAnswer | Promise<FlagAnswer>;
    /**
     * Reports an exposure with the variant that this program serves, unless only members know it.
     * @param {string} flag
     * @param {FlagContext} context
     */
    expose(flag: string, context: FlagContext): void;
    /**
     * The values of all flags, with at most one request. Nothing is counted.
     * @param {FlagContext} context
     * @returns {Promise<Record<string, any>>}
     */
    values(context: FlagContext): Promise<Record<string, any>>;
    get usage(): Usage;
    /** Sends the counts and events that are waiting. Returns false if no member has answered. */
    flush(): Promise<boolean>;
    close(): Promise<void>;
    #private;
}
import { Tracking } from "./tracking.js";
import { Usage } from "./usage.js";
