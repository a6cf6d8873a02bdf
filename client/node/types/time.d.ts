/** Pauses between attempts: up to 25 ms, doubled up to 2 s, random. */
export class Pauses {
    next(): number;
    #private;
}
/** A time limit for data from a socket. Data that has arrived while the program was blocked or frozen is in time. */
export class Watchdog {
    /** @param {{ keepsRunning?: boolean }} [options] whether the wait keeps the process running */
    constructor({ keepsRunning }?: {
        keepsRunning?: boolean;
    });
    /**
     * Replaces the limit.
     * @param {number} ms
     * @param {() => void} onExpiry
     */
    expect(ms: number, onExpiry: () => void): void;
    stop(): void;
    #private;
}
/**
 * `setTimeout` for any delay.
 * @param {number} ms
 * @param {() => void} run
 */
export function after(ms: number, run: () => void): NodeJS.Timeout;
/**
 * Waits until the time has passed or the signal is aborted.
 * @param {number} ms
 * @param {AbortSignal} signal
 * @param {{ keepsRunning?: boolean }} [options] whether the pause keeps the program running
 * @returns {Promise<void>}
 */
export function pause(ms: number, signal: AbortSignal, { keepsRunning }?: {
    keepsRunning?: boolean;
}): Promise<void>;
/**
 * The result of a promise, or undefined if it takes longer. The program keeps running meanwhile.
 * @template T
 * @param {number} ms
 * @param {Promise<T>} promise
 * @returns {Promise<T | undefined>}
 */
export function within<T>(ms: number, promise: Promise<T>): Promise<T | undefined>;
