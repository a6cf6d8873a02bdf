/** Opens sockets to an endpoint: plain, with TLS, or with TLS through a proxy. */
'use strict';

const net = require('node:net');
const tls = require('node:tls');

const { Watchdog } = require('../time.js');
const { proxyOf, tunnel } = require('./proxy.js');

const CONNECT_MS = 2_000;

/**
 * Returns a socket whose handshakes are complete. It does not keep the process running.
 * @param {import('./endpoint.js').Endpoint} endpoint
 * @param {tls.ConnectionOptions} tlsOptions
 * @param {Set<{ destroy(error?: Error): unknown }>} open contains the socket until it is closed
 * @returns {Promise<net.Socket>}
 */
async function dial(endpoint, tlsOptions, open) {
  const { host, port, isTls, socketPath } = endpoint;
  const proxy = proxyOf(endpoint);
  const tunneled = proxy && (await tunnel(proxy, endpoint, open));
  const servername = net.isIP(host) ? undefined : host;
  const socket = isTls
    ? tls.connect({ ...tlsOptions, host, port, servername, socket: tunneled })
    : net.connect(socketPath ? { path: socketPath } : { host, port });
  open.add(socket.setNoDelay().unref());

  const watchdog = new Watchdog();
  watchdog.expect(CONNECT_MS, () => socket.destroy(new Error('no connection')));
  await new Promise((resolve, reject) => {
    socket.once(isTls ? 'secureConnect' : 'connect', resolve).on('error', reject);
    socket.once('close', () => {
      open.delete(socket);
      reject(new Error('the connection was closed'));
    });
  }).finally(() => watchdog.stop());
  return socket;
}

module.exports = { dial };
