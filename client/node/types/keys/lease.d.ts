export type Session = import("../session.js").Session;
/** A lease. Its keys are deleted when it ends. */
export class Lease {
    /**
     * Use `Keys.lease`.
     * @param {Session} session
     * @param {number} ttl
     * @param {AbortSignal} [signal]
     * @param {() => void} [onRenewed]
     */
    static grant(session: Session, ttl: number, signal?: AbortSignal, onRenewed?: () => void): Promise<Lease>;
    /**
     * Use `Keys.lease`. The session does not own this lease, so it outlasts the client.
     * @param {Session} session
     * @param {number} ttl
     */
    static grantExpiring(session: Session, ttl: number): Promise<Lease>;
    /**
     * For registrations: finds out now whether a lease exists.
     * @param {Lease} lease
     */
    static verify(lease: Lease): Promise<void>;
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
    /** Whether a renewal was confirmed within the TTL. Unlike `signal`, this needs no timer after a pause. */
    get isAlive(): boolean;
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
/**
 * @param {Session} session
 * @param {number} ttl
 * @param {AbortSignal} [signal]
 */
export function grantLease(session: Session, ttl: number, signal?: AbortSignal): Promise<{
    id: string;
    ttl: number;
}>;
/**
 * Also works while the session closes.
 * @param {Session} session
 * @param {string} id
 */
export function revokeLease(session: Session, id: string, { isReserved }?: {
    isReserved?: boolean | undefined;
}): Promise<void>;
