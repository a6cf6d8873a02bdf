export type MeridianError = import("../errors.js").MeridianError;
/**
 * A change of a key. `previous` is the entry before it, if the watch has asked for that.
 */
export type KeyChange = {
    key: string;
    keyBytes: Buffer;
    revision: number;
    previous?: Entry;
} & ({
    type: "put";
    entry: Entry;
} | {
    type: "delete";
    entry: undefined;
});
export type KeyChanges = {
    /**
     * save it after you have processed the events, and pass it to the next watch as it is
     */
    revision: number;
    /**
     * those of one or more whole revisions; none if only the revision has advanced
     */
    events: KeyChange[];
};
/** The batches that the program has not taken yet. */
export class ChangeQueue {
    /**
     * @param {import('../session.js').Session} session
     * @param {import('./key-stream.js').WatchedRange} range
     * @param {number} revision
     */
    constructor(session: import("../session.js").Session, range: import("./key-stream.js").WatchedRange, revision: number);
    /**
     * Follows the keys while the program iterates.
     * @param {AbortSignal} [signal]
     * @returns {AsyncGenerator<KeyChanges, void, void>}
     */
    batches(signal?: AbortSignal): AsyncGenerator<KeyChanges, void, void>;
    close(): Promise<void>;
    #private;
}
import { Entry } from "./entry.js";
