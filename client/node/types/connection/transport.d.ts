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
};
export type LineReader = {
    /**
     * the connection is dead after this time without data
     */
    silenceMs: number;
    onData?: (() => void) | undefined;
    onLine: (line: string) => void;
};
export class Transport {
    /** @param {import('../settings.js').Settings} settings */
    constructor(settings: import("../settings.js").Settings);
    close(): void;
    /** @param {Endpoint} endpoint */
    closeIdle(endpoint: Endpoint): void;
    /**
     * Asks a member for its region and state.
     * @param {Endpoint} endpoint
     */
    probe(endpoint: Endpoint): Promise<import("./answer.js").Answer | undefined>;
    /**
     * Sends a request and reads its answer. If `stream` returns a reader for the head of the answer, the reader gets the
     * lines instead, and the result is undefined when the member has ended the stream.
     * @param {Endpoint} endpoint
     * @param {Request} request
     * @param {{ headMs: number, totalMs: number }} limits
     * @param {(status: number, headers: http.IncomingHttpHeaders) => LineReader | undefined} [stream]
     * @returns {Promise<Answer | undefined>}
     */
    exchange(endpoint: Endpoint, request: Request, { headMs, totalMs }: {
        headMs: number;
        totalMs: number;
    }, stream?: (status: number, headers: http.IncomingHttpHeaders) => LineReader | undefined): Promise<Answer | undefined>;
    #private;
}
import http = require("node:http");
