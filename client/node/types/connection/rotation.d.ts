export type Endpoint = import("./endpoint.js").Endpoint;
/** @typedef {import('./endpoint.js').Endpoint} Endpoint */
export class Rotation {
    /** @param {Endpoint[]} endpoints */
    constructor(endpoints: Endpoint[]);
    get current(): Endpoint;
    /**
     * Uses another member from now on.
     * @param {Endpoint} endpoint
     */
    leave(endpoint: Endpoint): void;
    /**
     * Notes the pause that an error asks for. Rate limits (429) are those of the whole cluster.
     * @param {Endpoint} endpoint
     * @param {MeridianError} error
     */
    hold(endpoint: Endpoint, error: MeridianError): void;
    /**
     * Moves on to a member that may be asked. If there is none, returns the refusal that ends first, with the rest of its
     * time.
     */
    refusal(): MeridianError | undefined;
    #private;
}
/**
 * The time that a busy member asks to wait, and up to half of it more, so that refused programs do not return together.
 * @param {MeridianError} error
 */
export function requestedPause(error: MeridianError): number;
import { MeridianError } from "../errors.js";
