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
    /** The requests that remove this process from its instance, when it exits with code 0. */
    lastCalls(): {
        headers: {
            'Meridian-Exit-Code': string;
        };
        method: string;
        path: string;
        /**
         * sent as JSON, unless it is a `Buffer`
         */
        body?: unknown;
        signal?: AbortSignal | undefined;
        /**
         * neither waits behind other calls, nor needs the retry budget
         */
        isReserved?: boolean | undefined;
        /**
         * default: that of the client
         */
        timeoutMs?: number | undefined;
        /**
         * when this time has begun, by `performance.now`; default: now
         */
        began?: number | undefined;
        /**
         * for slow answers: each member gets half of the remaining time, and at least this
         */
        attemptMsMin?: number | undefined;
        /**
         * asks each member once at most, and waits for no refusal to end
         */
        cannotWait?: boolean | undefined;
        /**
         * is sent although members have asked for a pause
         */
        isUrgent?: boolean | undefined;
        /**
         * the error says if the outcome is unknown
         */
        isWrite?: boolean | undefined;
        /**
         * statuses besides 2xx that are no errors
         */
        accept?: number[] | undefined;
        /**
         * one that the JSON of a successful answer has
         */
        field?: string | undefined;
    }[];
    #private;
}
