/** Connects to members through a proxy. */
export class ProxyAgent extends https.Agent {
    /**
     * @param {URL} proxy
     * @param {https.AgentOptions} options
     */
    constructor(proxy: URL, options: https.AgentOptions);
    /**
     * @override
     * @param {any} options
     * @param {any} [callback]
     * @returns {any}
     */
    override createConnection(options: any, callback?: any): any;
    #private;
}
/**
 * The proxy for an address, if there is one. Addresses of this host, such as the agent, never use it.
 * @param {{ host: string, port: number, isTls: boolean }} endpoint
 * @param {Record<string, string | undefined>} [variables]
 * @returns {URL | undefined}
 */
export function proxyOf({ host, port, isTls }: {
    host: string;
    port: number;
    isTls: boolean;
}, variables?: Record<string, string | undefined>): URL | undefined;
import https = require("node:https");
