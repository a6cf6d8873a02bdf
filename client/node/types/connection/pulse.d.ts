/** How long the answer to a request counts, until a stream has taken over. */
export const ANSWER_MS: 3000;
export class Pulse {
    /** Until when the values of the stream count as connected, by `performance.now`. */
    until: number;
    /**
     * Returns the function that a new stream calls for its data.
     * @param {number} silenceMs
     */
    listener(silenceMs: number): () => void;
    /** Only real streams end a pulse, so that the values of a `FakeClient` need no heartbeats. */
    expect(): void;
}
export function silent(): import("../errors.js").MeridianError;
