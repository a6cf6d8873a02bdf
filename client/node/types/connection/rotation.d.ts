export type Endpoint = import("./endpoint.js").Endpoint;
/** @typedef {import('./endpoint.js').Endpoint} Endpoint */
export class Rotation {
    /** @param {import('./ranking.js').Ranking} ranking */
    constructor(ranking: import("./ranking.js").Ranking);
    /** The member for a request. If all have asked for a pause, the best one. */
    choose(): import("./endpoint.js").Endpoint;
    /**
     * Notes the pause that an error asks for. Rate limits (429) are those of the whole cluster.
     * @param {Endpoint} endpoint
     * @param {MeridianError} error
     */
    hold(endpoint: Endpoint, error: MeridianError): void;
    /** If no member may be asked, returns the refusal that ends first, with the rest of its time. */
    refusal(): MeridianError | undefined;
    #private;
}
/**
 * The time that a busy member asks to wait, and up to half of it more, so that refused programs do not return together.
 * @param {MeridianError} error
 */
export function requestedPause(error: MeridianError): number;
import { MeridianError } from "../errors.js";
