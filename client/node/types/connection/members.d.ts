export type Answer = import("./answer.js").Answer;
export type Endpoint = import("./endpoint.js").Endpoint;
export type Repetition = {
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
};
export type Call = import("./transport.js").Request & Repetition;
export type Stream = {
    path: string;
    body: unknown;
    headers: Record<string, string>;
    signal: AbortSignal;
    /**
     * the number of attempts that have failed before
     */
    failures: number;
    /**
     * the limit for members that send no heartbeats on request
     */
    silenceMs: number;
    /**
     * gets the signs of life
     */
    pulse?: import("./pulse.js").Pulse | undefined;
    onOpen?: ((hasHeartbeats: boolean) => void) | undefined;
    onLine: (line: string) => void;
};
export class Members {
    /** @param {import('../settings.js').Settings} settings */
    constructor(settings: import("../settings.js").Settings);
    /** Whether the last request found no member. Then documents are opened from the cache without waiting again. */
    isAway: boolean;
    /** Whether the last stream came from a member before version 0.2. */
    lacksHeartbeats: boolean;
    cluster: Cluster;
    tenancy: Tenancy;
    get size(): number;
    /**
     * The error for a call that no member has answered.
     * @param {number} timeoutMs
     * @param {string} problem
     */
    timedOut(timeoutMs: number, problem: string): MeridianError;
    /**
     * Sets the region of the program, unless it has one.
     * @param {string} region
     */
    prefer(region: string): void;
    close(): void;
    /**
     * Waits for the call's turn, and sends it until a member answers.
     * @param {Call} call
     * @returns {Promise<Answer>}
     */
    request(call: Call): Promise<Answer>;
    /**
     * Reads a stream of the current member, and fails with the reason of its end, which can be an error of `onLine`.
     * @param {Stream} stream
     * @returns {Promise<never>}
     */
    stream(stream: Stream): Promise<never>;
    #private;
}
import { Cluster } from "./cluster.js";
import { Tenancy } from "../live/cache-owner.js";
import { MeridianError } from "../errors.js";
