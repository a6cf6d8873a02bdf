/**
 * The time that a busy member asks to wait, and up to half of it more, so that refused programs do not return together.
 * @param {MeridianError} error
 */
export function requestedPause(error: MeridianError): number;
/**
 * @param {string} text
 * @returns {any}
 */
export function jsonOf(text: string): any;
/** Pauses between attempts: up to 25 ms, doubled up to 2 s, random. */
export class Pauses {
    next(): number;
    #private;
}
/** Sends requests to one member after another until one answers. */
export class Members {
    /** @param {import('./settings.js').Settings} settings */
    constructor(settings: import("./settings.js").Settings);
    clusterId: bigint;
    /** Whether the last request found no member. Then documents are opened from the cache without waiting again. */
    isAway: boolean;
    get size(): number;
    get addresses(): string;
    /** The member that is used now. */
    get endpoint(): URL;
    /**
     * Uses another member from now on.
     * @param {URL} endpoint
     */
    leave(endpoint: URL): void;
    close(): void;
    /**
     * Sends a request until a member answers. Fails for other statuses than 2xx and those in `accept`.
     * @param {string} method
     * @param {string} path
     * @param {unknown} body
     * @param {{ timeoutMs: number, accept?: number[] }} options
     * @returns {Promise<Answer>}
     */
    request(method: string, path: string, body: unknown, { timeoutMs, accept }: {
        timeoutMs: number;
        accept?: number[];
    }): Promise<Answer>;
    /**
     * Opens a stream at the current member and calls `onEvent` for each event, first for the open stream itself. Returns when the member
     * ends the stream; fails when the connection breaks, `onEvent` fails, or `signal` ends it.
     * @param {string} path
     * @param {unknown} body
     * @param {Record<string, string>} headers
     * @param {(event: ServerEvent) => void} onEvent
     * @param {AbortSignal} signal
     * @returns {Promise<void>}
     */
    stream(path: string, body: unknown, headers: Record<string, string>, onEvent: (event: ServerEvent) => void, signal: AbortSignal): Promise<void>;
    #private;
}
export type Answer = {
    status: number;
    headers: http.IncomingHttpHeaders;
    text: string;
};
export type ServerEvent = {
    name: string;
    data: string;
    id: string;
};
import { MeridianError } from './errors.js';
import http from 'node:http';
