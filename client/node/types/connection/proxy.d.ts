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
/**
 * Asks a proxy for a connection to an endpoint.
 * @param {URL} proxy
 * @param {{ host: string, port: number }} endpoint
 * @param {Set<{ destroy(error?: Error): unknown }>} open contains the request while it waits
 * @returns {Promise<net.Socket>}
 */
export function tunnel(proxy: URL, endpoint: {
    host: string;
    port: number;
}, open: Set<{
    destroy(error?: Error): unknown;
}>): Promise<net.Socket>;
import net = require("node:net");
