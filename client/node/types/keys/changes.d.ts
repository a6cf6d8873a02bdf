export type MeridianError = import("../errors.js").MeridianError;
export type KeyChange = {
    type: "put" | "delete";
    key: string;
    keyBytes: Buffer;
    revision: number;
    /**
     * undefined after a deletion
     */
    entry: Entry | undefined;
};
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
     * @param {import('./entry.js').Range} range
     * @param {number} revision
     */
    constructor(session: import("../session.js").Session, range: import("./entry.js").Range, revision: number);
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
