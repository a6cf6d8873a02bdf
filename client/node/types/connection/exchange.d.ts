export type Answer = import("./answer.js").Answer;
export type Headers = import("./answer.js").Headers;
export type Limits = {
    headMs: number;
    totalMs: number;
};
export type LineReader = {
    /**
     * the connection is dead after this time without data
     */
    silenceMs: number;
    onData?: (() => void) | undefined;
    onLine: (line: string) => void;
};
export type StreamOpener = (status: number, headers: Headers) => LineReader | undefined;
export const MESSAGE_TOO_LARGE: "MESSAGE_TOO_LARGE";
export class Exchange {
    /**
     * @param {Limits} limits
     * @param {AbortSignal} [signal]
     * @param {StreamOpener} [openStream]
     */
    constructor({ headMs, totalMs }: Limits, signal?: AbortSignal, openStream?: StreamOpener);
    isDone: boolean;
    isStream: boolean;
    /** @type {Promise<Answer | undefined>} */
    result: Promise<Answer | undefined>;
    /** The listener of the signal. */
    handleEvent(): void;
    /** @param {import('./pool.js').Cancel} cancel */
    onSent(cancel: import("./pool.js").Cancel): void;
    /**
     * @param {number} status
     * @param {Headers} headers
     * @param {import('node:stream').Readable} body
     */
    onResponse(status: number, headers: Headers, body: import("node:stream").Readable): void;
    onEnd(): void;
    /** @param {unknown} error */
    onError(error: unknown, isTimeout?: boolean): void;
    #private;
}
