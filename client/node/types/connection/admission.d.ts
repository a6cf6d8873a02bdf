export class Admission {
    /** @param {() => number} limit can change at any time */
    constructor(limit: () => number);
    /** Why the last attempt of a call has failed; empty if a member has answered it. */
    trouble: string;
    /** Takes a slot if one is free and no call waits. */
    tryEnter(): boolean;
    /**
     * Waits for a slot after `tryEnter` has failed.
     * @param {number} leftMs
     * @param {AbortSignal} [signal]
     * @returns {Promise<void>}
     */
    enter(leftMs: number, signal?: AbortSignal): Promise<void>;
    /** Passes a slot on. */
    leave(): void;
    close(): void;
    /** @param {string} problem */
    overloaded(problem: string): import("../errors.js").MeridianError;
    #private;
}
export const WAITING_MAX: 65536;
