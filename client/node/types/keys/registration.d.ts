export type Lease = import("./lease.js").Lease;
export type MeridianError = import("../errors.js").MeridianError;
/**
 * the value is in Base64
 */
export type Wish = {
    value: string;
    ttl: number;
};
/** @typedef {import('./lease.js').Lease} Lease */
/** @typedef {import('../errors.js').MeridianError} MeridianError */
/** @typedef {{ value: string, ttl: number }} Wish the value is in Base64 */
/** A key of the `Registrar`. It outlives a registration that is replaced, or whose key is not removed yet. */
export class Claim {
    /**
     * @param {string} key in Base64
     * @param {import('../settings.js').Logger} logger
     */
    constructor(key: string, logger: import("../settings.js").Logger);
    /** @type {Wish | undefined} undefined if the key is to be removed */
    wish: Wish | undefined;
    /** @type {Set<string>} the leases of this client to which the key may be attached */
    leases: Set<string>;
    /** @type {string | undefined} the lease that the key must have for the next write; undefined to read the key */
    expected: string | undefined;
    /** @type {Lease | undefined} the lease on which the state depends */
    lease: Lease | undefined;
    /** @type {MeridianError | undefined} */
    trouble: MeridianError | undefined;
    /** @type {Set<() => void>} called after the next attempt */
    waiting: Set<() => void>;
    isTaken: boolean;
    /** Whether the token may not read the key, which then has a lease of its own. */
    isBlind: boolean;
    key: string;
    name: string;
    logger: import("../settings.js").Logger;
    /**
     * The next step, as an operation of a transaction.
     * @param {Wish} wish
     * @param {Lease} lease
     */
    operation({ value }: Wish, lease: Lease): {
        request_range: {
            key: string;
        };
    } | {
        request_txn: {
            compare: {
                key: string;
                target: string;
                result: string;
                lease: string;
            }[];
            success: {
                request_put: {
                    key: string;
                    value: string;
                    lease: string;
                };
            }[];
            failure: {
                request_range: {
                    key: string;
                };
            }[];
        };
    };
    /** @param {string} lease */
    hasLease(lease: string): {
        key: string;
        target: string;
        result: string;
        lease: string;
    };
    /**
     * Takes the response to `operation`. False if the key has to be written.
     * @param {Wish} wish
     * @param {Lease} lease
     * @param {any} response
     */
    conclude(wish: Wish, lease: Lease, { response_txn: written, response_range: read }: any): boolean;
    /**
     * @param {Wish} wish
     * @param {Lease} lease
     */
    settle(wish: Wish, lease: Lease, isTaken?: boolean): void;
    /** @param {MeridianError} error */
    fail(error: MeridianError, isLogged?: boolean): void;
    attempted(): void;
}
/** A key that is written whenever it is absent, unless another process has it. */
export class Registration {
    /**
     * Use `Keys.register`.
     * @param {Claim} claim
     * @param {Wish} wish
     * @param {() => Promise<void>} remove
     */
    constructor(claim: Claim, wish: Wish, remove: () => Promise<void>);
    /**
     * `registered`: the key is written, and its lease was renewed in time. `taken`: another process has it. `waiting`: it
     * is not written yet, no member answers, or the registration is closed or replaced.
     * @returns {'registered' | 'taken' | 'waiting'}
     */
    get state(): "registered" | "taken" | "waiting";
    /** Whether the state is `registered`. */
    get isPresent(): boolean;
    /** Removes the key, unless another process has it. */
    close(): Promise<void>;
    [Symbol.asyncDispose](): Promise<void>;
    #private;
}
