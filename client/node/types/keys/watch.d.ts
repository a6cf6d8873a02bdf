export type Change = import("./subscription.js").Change;
export type Gap = "compaction" | "restore" | "overflow" | "cache";
export class Watch {
    /**
     * @param {import('../session.js').Session} session
     * @param {import('./entry.js').Range} range
     * @param {number} keysMax
     * @param {string} [cache]
     */
    constructor(session: import("../session.js").Session, range: import("./entry.js").Range, keysMax: number, cache?: string);
    /**
     * By the key in Base64.
     * @type {Map<string, Entry>}
     */
    entries: Map<string, Entry>;
    revision: number;
    /** Rises with each change of the entries. */
    version: number;
    /**
     * Why the keys are not followed.
     * @type {MeridianError | undefined}
     */
    trouble: MeridianError | undefined;
    /** @type {Set<import('./subscription.js').Subscription>} */
    subscriptions: Set<import("./subscription.js").Subscription>;
    pulse: Pulse;
    /** @type {CachedKeys | undefined} */
    cache: CachedKeys | undefined;
    logger: import("../settings.js").Logger;
    name: string;
    /**
     * Fails if the keys cannot be listed, or members refuse the watch. An agent without members only lists them.
     * @param {{ mayStartEmpty: boolean }} start
     */
    open({ mayStartEmpty }: {
        mayStartEmpty: boolean;
    }): Promise<void>;
    close(): Promise<void>;
    #private;
}
/**
 * @param {Map<string, Entry>} before
 * @param {Map<string, Entry>} now
 * @param {number} revision that of deletions, whose own is unknown
 */
export function differences(before: Map<string, Entry>, now: Map<string, Entry>, revision: number): import("./subscription.js").Change[];
import { Entry } from "./entry.js";
import { MeridianError } from "../errors.js";
import { Pulse } from "../connection/pulse.js";
import { CachedKeys } from "./cached.js";
