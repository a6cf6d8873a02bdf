export type Session = import("../session.js").Session;
/** A lease. Its keys are deleted when it ends. */
export class Lease {
    /**
     * Use `Keys.lease`.
     * @param {Session} session
     * @param {number} ttl
     * @param {AbortSignal} [signal]
     */
    static grant(session: Session, ttl: number, signal?: AbortSignal): Promise<Lease>;
    /**
     * Use `Keys.lease`.
     * @param {Session} session
     * @param {string} id
     * @param {number} ttl
     */
    constructor(session: Session, id: string, ttl: number);
    /** @readonly */
    readonly id: string;
    /**
     * The seconds that the lease lasts without a renewal. Members can grant more than was asked for.
     * @readonly
     */
    readonly ttl: number;
    /**
     * Aborted when the program can no longer rely on the lease. The `code` of its reason is `LEASE_LOST` or `CLOSED`.
     * @returns {AbortSignal}
     */
    get signal(): AbortSignal;
    /** Revokes the lease. If no member answers, it expires. */
    close(): Promise<void>;
    [Symbol.asyncDispose](): Promise<void>;
    #private;
}
/** A key that is present while the program runs: if its lease is lost, it is written again with a new one. */
export class Registration {
    /**
     * Use `Keys.register`.
     * @param {Session} session
     * @param {{ key: string, value: string }} put
     * @param {number} ttl
     */
    static open(session: Session, put: {
        key: string;
        value: string;
    }, ttl: number): Promise<Registration>;
    /**
     * Use `Keys.register`.
     * @param {Session} session
     * @param {{ key: string, value: string }} put both in Base64
     * @param {number} ttl
     */
    constructor(session: Session, put: {
        key: string;
        value: string;
    }, ttl: number);
    /** False from the loss of the lease until the key is written again, and after `close`. */
    get isPresent(): boolean;
    /** Removes the key. If no member answers, it expires. */
    close(): Promise<void>;
    [Symbol.asyncDispose](): Promise<void>;
    #private;
}
