export type Socket = import("node:net").Socket;
export type Readable = import("node:stream").Readable;
/**
 * ends one request, and no others
 */
export type Cancel = (isTimeout: boolean) => void;
export type Message = {
    method: string;
    path: string;
    headers: Record<string, string | number>;
    content?: Buffer<ArrayBufferLike> | undefined;
    /**
     * does not wait for a connection behind other calls
     */
    isReserved?: boolean | undefined;
};
export type Receiver = {
    /**
     * the request is not needed any more
     */
    isDone: boolean;
    /**
     * its connection must not keep the process running
     */
    isStream: boolean;
    onSent: (cancel: Cancel) => void;
    onResponse: (status: number, headers: import("./answer.js").Headers, body: Readable) => void;
    onEnd: () => void;
    /**
     * `wasIdle` is set if the peer had closed a reused connection
     */
    onError: (error: any) => void;
};
export class Pool {
    /**
     * @param {import('./endpoint.js').Endpoint} endpoint
     * @param {import('../settings.js').Settings} settings
     */
    constructor(endpoint: import("./endpoint.js").Endpoint, settings: import("../settings.js").Settings);
    /** @type {'h2' | 'http/1.1' | undefined} undefined before the first handshake */
    protocol: "h2" | "http/1.1" | undefined;
    close(): void;
    closeIdle(): void;
    /**
     * @param {Message} message
     * @param {Receiver} receiver
     */
    send(message: Message, receiver: Receiver): void;
    #private;
}
