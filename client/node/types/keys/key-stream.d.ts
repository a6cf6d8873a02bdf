export type WireEvent = {
    type?: string;
    kv: Record<string, string>;
    prev_kv?: Record<string, string>;
};
export type WatchedRange = import("./entry.js").Range & {
    prev_kv?: boolean;
};
export type Consumer = {
    /**
     * it has all changes up to this one
     */
    revision: () => number;
    connected: () => void;
    /**
     * gets whole revisions up to a new one
     */
    changed: (revision: number, events: WireEvent[]) => void;
    /**
     * the changes after its revision are not available
     */
    interrupted: (error: RevisionError) => void;
};
export class KeyStream {
    /**
     * @param {import('../session.js').Session} session
     * @param {WatchedRange} range
     * @param {number} progressMs how often the revision of quiet keys advances, to stay ahead of compactions
     * @param {Consumer} consumer
     */
    constructor(session: import("../session.js").Session, range: WatchedRange, progressMs: number, consumer: Consumer);
    /**
     * The cluster whose revisions the consumer has; undefined until a member has answered.
     * @type {{ epoch: number, id: string | undefined } | undefined}
     */
    cluster: {
        epoch: number;
        id: string | undefined;
    } | undefined;
    name: string;
    /**
     * Reads one stream to its end.
     * @param {AbortSignal} signal
     * @param {number} failures
     * @param {import('../connection/pulse.js').Pulse} [pulse]
     */
    follow(signal: AbortSignal, failures: number, pulse?: import("../connection/pulse.js").Pulse): Promise<never>;
    #private;
}
import { RevisionError } from "../errors.js";
