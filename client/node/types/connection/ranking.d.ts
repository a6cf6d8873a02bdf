export type Endpoint = import("./endpoint.js").Endpoint;
export type Prober = {
    probe: (endpoint: Endpoint) => Promise<import("./answer.js").Answer | undefined>;
    closeIdle: (endpoint: Endpoint) => void;
};
export const PROBE_MS: 2000;
/**
 * @typedef {object} Prober
 * @property {(endpoint: Endpoint) => Promise<import('./answer.js').Answer | undefined>} probe
 * @property {(endpoint: Endpoint) => void} closeIdle
 */
export class Ranking {
    /**
     * @param {Endpoint[]} endpoints
     * @param {string} region
     * @param {Prober} prober
     */
    constructor(endpoints: Endpoint[], region: string, prober: Prober);
    region: string;
    /** The members, beginning with the best one. */
    ordered(): import("./endpoint.js").Endpoint[];
    /**
     * Prefers a member to its equals.
     * @param {Endpoint} endpoint
     */
    use(endpoint: Endpoint): void;
    /**
     * Uses other members after an error, at least for the pause that it asks for.
     * @param {Endpoint} endpoint
     * @param {import('../errors.js').MeridianError} error
     */
    leave(endpoint: Endpoint, { status, retryAfterMs }: import("../errors.js").MeridianError): void;
    /**
     * Notes an answer from old data. The other members may be out of reach now, too.
     * @param {Endpoint} endpoint
     */
    noteStale(endpoint: Endpoint): void;
    /** @param {Endpoint} endpoint */
    isCutOff(endpoint: Endpoint): boolean;
    /**
     * Whether a stream should leave its member. Failures of other requests are no reason.
     * @param {Endpoint} endpoint
     */
    isOutranked(endpoint: Endpoint): boolean;
    /** Whether `settle` has nothing to wait for. */
    get isSettled(): boolean;
    /** Waits until enough probes are answered to choose a member, at most for this time. */
    settle(ms?: number): Promise<void>;
    #private;
}
