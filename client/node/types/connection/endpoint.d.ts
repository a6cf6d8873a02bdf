export type Endpoint = {
    /**
     * the address in messages
     */
    name: string;
    host: string;
    port: number;
    isTls: boolean;
    /**
     * the beginning of all paths, behind a gateway
     */
    prefix: string;
    socketPath?: string | undefined;
};
/**
 * @typedef {object} Endpoint
 * @property {string} name the address in messages
 * @property {string} host
 * @property {number} port
 * @property {boolean} isTls
 * @property {string} prefix the beginning of all paths, behind a gateway
 * @property {string} [socketPath]
 */
/**
 * @param {string} given
 * @returns {Endpoint}
 */
export function endpointOf(given: string): Endpoint;
