export type Report = {
    documents: Map<string, {
        status: string;
    }>;
    takesPart: boolean;
};
/** One report for each application, soon after a change and otherwise when members ask for it. */
export class Reports {
    /** @param {import('../session.js').Session} session */
    constructor(session: import("../session.js").Session);
    /**
     * Counts a request of the program.
     * @param {boolean} hasFailed
     */
    count(hasFailed: boolean): void;
    /** Reports soon. Members ask for a delay, so that not all instances report together. */
    changed(): void;
    /** Removes this process from its instance, when the client is closed. */
    end(): Promise<void>;
    /** Members know a process from its streams, so it needs a last report even if it ends before its first one. */
    noteFollowed(): void;
    /** The requests that remove this process from its instance. */
    lastCalls(): import("../connection/members.js").Call[];
    #private;
}
