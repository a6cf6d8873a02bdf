export type Bytes = import("./entry.js").Bytes;
export type Range = import("./entry.js").Range;
export type PutOptions = {
    /**
     * the key ends with this lease, or the one with this id
     */
    lease?: string | Lease | undefined;
};
export type WatchOptions = {
    /**
     * also gets the first content, as a batch with `reset`
     */
    onChange?: import("./live-keys.js").KeysCallback | undefined;
    /**
     * default 100,000
     */
    maxKeys?: number | undefined;
    /**
     * a folder from which the map starts if no member answers; default `MERIDIAN_CACHE`
     */
    cache?: string | undefined;
};
/** The keys of a tenant. Each write is applied once, even if it has to be repeated at another member. */
export class Keys {
    /**
     * Use `Client.kv`.
     * @param {import('../session.js').Session} session
     */
    constructor(session: import("../session.js").Session);
    /**
     * @param {Bytes} key
     * @returns {Promise<Entry | undefined>}
     */
    get(key: Bytes): Promise<Entry | undefined>;
    /**
     * The keys with a prefix in their order, for `for await`. All pages are read at one revision.
     * @param {Bytes} prefix
     * @param {{ pageSize?: number }} [options] default 1,000
     * @returns {AsyncGenerator<Entry, void, void>}
     */
    list(prefix: Bytes, options?: {
        pageSize?: number;
    }): AsyncGenerator<Entry, void, void>;
    /**
     * Returns the revision of the write.
     * @param {Bytes} key
     * @param {Bytes} value
     * @param {PutOptions} [options]
     */
    put(key: Bytes, value: Bytes, options?: PutOptions): Promise<number>;
    /**
     * Writes a key only if its last change has this revision; 0 means that it must not exist. `entry` is the current one
     * in both cases.
     * @param {Bytes} key
     * @param {number} expectedRevision
     * @param {Bytes} value
     * @param {PutOptions} [options]
     * @returns {Promise<{ swapped: boolean, entry: Entry | undefined }>}
     */
    compareAndSwap(key: Bytes, expectedRevision: number, value: Bytes, options?: PutOptions): Promise<{
        swapped: boolean;
        entry: Entry | undefined;
    }>;
    /**
     * Returns the number of deleted keys: 1 or 0.
     * @param {Bytes} key
     */
    delete(key: Bytes): Promise<number>;
    /**
     * Returns the number of deleted keys. The prefix cannot be empty.
     * @param {Bytes} prefix
     */
    deletePrefix(prefix: Bytes): Promise<number>;
    /**
     * Opens a live map with one key, which need not exist.
     * @param {Bytes} key
     * @param {WatchOptions} [options]
     */
    watch(key: Bytes, options?: WatchOptions): Promise<LiveKeys>;
    /**
     * Opens a live map of all keys with a prefix.
     * @param {Bytes} prefix
     * @param {WatchOptions} [options]
     */
    watchPrefix(prefix: Bytes, options?: WatchOptions): Promise<LiveKeys>;
    /**
     * Takes a lease that renews itself until it is closed or lost.
     * @param {number} ttl how long it lasts without a renewal, in seconds
     */
    lease(ttl: number): Promise<Lease>;
    /**
     * Keeps a key present while the program runs, unless another process has it. Registering it again replaces the value.
     * The promise is resolved after the first attempt, within three seconds, also if no member answers.
     * @param {Bytes} key
     * @param {Bytes} value
     * @param {number} ttl how long the key outlasts a crash of the program, in seconds
     */
    register(key: Bytes, value: Bytes, ttl: number): Promise<import("./registration.js").Registration>;
    #private;
}
import { Lease } from "./lease.js";
import { Entry } from "./entry.js";
import { LiveKeys } from "./live-keys.js";
