/**
 * Returns a socket whose handshakes are complete. It does not keep the process running.
 * @param {import('./endpoint.js').Endpoint} endpoint
 * @param {tls.ConnectionOptions} tlsOptions
 * @param {Set<{ destroy(error?: Error): unknown }>} open contains the socket until it is closed
 * @returns {Promise<net.Socket>}
 */
export function dial(endpoint: import("./endpoint.js").Endpoint, tlsOptions: tls.ConnectionOptions, open: Set<{
    destroy(error?: Error): unknown;
}>): Promise<net.Socket>;
import tls = require("node:tls");
import net = require("node:net");
