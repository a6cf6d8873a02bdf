export type Answer = import("./answer.js").Answer;
export type Endpoint = import("./endpoint.js").Endpoint;
export type Request = {
    method: string;
    path: string;
    /**
     * sent as JSON, unless it is a `Buffer`
     */
    body?: unknown;
    headers?: Record<string, string> | undefined;
    signal?: AbortSignal | undefined;
    /**
     * neither waits behind other calls, nor needs the retry budget
     */
    isReserved?: boolean | undefined;
};
/** @typedef {import('./answer.js').Answer} Answer */
/** @typedef {import('./endpoint.js').Endpoint} Endpoint */
/**
 * @typedef {object} Request
 * @property {string} method
 * @property {string} path
 * @property {unknown} [body] sent as JSON, unless it is a `Buffer`
 * @property {Record<string, string>} [headers]
 * @property {AbortSignal} [signal]
 * @property {boolean} [isReserved] neither waits behind other calls, nor needs the retry budget
 */
export class Transport {
    /** @param {import('../settings.js').Settings} settings */
    constructor(settings: import("../settings.js").Settings);
    /** Whether all endpoints that have answered use HTTP/2, so that a call needs no connection of its own. */
    get isMultiplexed(): boolean;
    close(): void;
    /** @param {Endpoint} endpoint */
    closeIdle(endpoint: Endpoint): void;
    /**
     * Asks a member for its region and state.
     * @param {Endpoint} endpoint
     */
    probe(endpoint: Endpoint): Promise<import("./answer.js").Answer | undefined>;
    /**
     * Sends a request and reads its answer. If `openStream` returns a reader for the head of the answer, the reader gets
     * the lines instead, and the result is undefined when the member has ended the stream.
     * @param {Endpoint} endpoint
     * @param {Request} request
     * @param {import('./exchange.js').Limits} limits
     * @param {import('./exchange.js').StreamOpener} [openStream]
     * @returns {Promise<Answer | undefined>}
     */
    exchange(endpoint: Endpoint, request: Request, limits: import("./exchange.js").Limits, openStream?: import("./exchange.js").StreamOpener): Promise<Answer | undefined>;
    #private;
}
