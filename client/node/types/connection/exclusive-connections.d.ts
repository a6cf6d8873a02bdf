export type Socket = import("node:net").Socket;
export type Message = import("./pool.js").Message;
export type Receiver = import("./pool.js").Receiver;
export class ExclusiveConnections {
    /**
     * @param {import('./endpoint.js').Endpoint} endpoint
     * @param {() => Promise<Socket>} connect
     */
    constructor(endpoint: import("./endpoint.js").Endpoint, connect: () => Promise<Socket>);
    closeIdle(): void;
    /**
     * @param {Message} message
     * @param {Receiver} receiver
     */
    send(message: Message, receiver: Receiver): void;
    #private;
}
