export type Entry = import("./entry.js").Entry;
/**
 * A change of a key. `previous` is the entry before it.
 */
export type KeyEvent = {
    type: "put";
    key: string;
    revision: number;
    entry: Entry;
    previous: Entry | undefined;
} | {
    type: "delete";
    key: string;
    revision: number;
    entry: undefined;
    previous: Entry;
};
/**
 * Changes in their order. A revision is never divided.
 */
export type KeyBatch = {
    /**
     * the batch has all changes up to this one
     */
    revision: number;
    events: readonly KeyEvent[];
    /**
     * the events are only the differences from the last batch; changes between them are missing
     */
    reset: boolean;
    /**
     * why the batch has `reset`
     */
    reason?: "cache" | "start" | "compaction" | "restore" | "overflow" | undefined;
};
/**
 * An event with the key in Base64, which identifies it even if it is no text.
 */
export type Change = {
    id: string;
    entry: Entry | undefined;
    previous: Entry | undefined;
    revision: number;
};
export type Changes = {
    revision: number;
    changes: Change[];
    reason?: KeyBatch["reason"];
};
export class Subscription {
    /**
     * @param {(batch: KeyBatch) => unknown} callback
     * @param {string} name
     * @param {import('../settings.js').Logger} logger
     */
    constructor(callback: (batch: KeyBatch) => unknown, name: string, logger: import("../settings.js").Logger);
    /**
     * Why the last call has failed, or that the present one hangs.
     * @type {import('../errors.js').MeridianError | undefined}
     */
    trouble: import("../errors.js").MeridianError | undefined;
    /** @param {Changes} changes */
    add(changes: Changes): void;
    /** Drops what is waiting. */
    end(): void;
    #private;
}
