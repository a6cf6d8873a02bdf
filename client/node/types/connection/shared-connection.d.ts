export type Message = import("./pool.js").Message;
export type Receiver = import("./pool.js").Receiver;
export class SharedConnection {
    /**
     * @param {import('./endpoint.js').Endpoint} endpoint
     * @param {import('node:net').Socket} socket
     */
    constructor(endpoint: import("./endpoint.js").Endpoint, socket: import("node:net").Socket);
    get isClosed(): boolean;
    /** Whether new requests may use the connection when it has room. */
    get isUsable(): boolean;
    get hasRoom(): boolean;
    get isIdle(): boolean;
    /** Closes the connection when its requests have ended. */
    retire(): void;
    close(): void;
    /**
     * @param {Message} message
     * @param {Receiver} receiver
     * @returns {import('./pool.js').Cancel}
     */
    send({ method, path, headers, content }: Message, receiver: Receiver): import("./pool.js").Cancel;
    #private;
}
