/** Connections through the proxy in `HTTPS_PROXY`. */
'use strict';

const http = require('node:http');
const net = require('node:net');

const CONNECT_MS = 2_000;
const LOCAL = 'localhost,127.0.0.0/8,::1';

/**
 * The proxy for an address, if there is one. Addresses of this host, such as the agent, never use it.
 * @param {{ host: string, port: number, isTls: boolean }} endpoint
 * @param {Record<string, string | undefined>} [variables]
 * @returns {URL | undefined}
 */
function proxyOf({ host, port, isTls }, variables = process.env) {
  const proxy = variables.HTTPS_PROXY || variables.https_proxy;
  if (!proxy || !isTls) return undefined;
  const exceptions = `${LOCAL},${variables.NO_PROXY || variables.no_proxy || ''}`.toLowerCase().split(/[\s,]+/);
  if (exceptions.some((exception) => exception && matches(exception, host, port))) return undefined;
  return new URL(proxy.includes('://') ? proxy : `http://${proxy}`);
}

/**
 * Whether an entry of `NO_PROXY` applies: `*`, a name with its subdomains or an address, each with an optional port,
 * or a range.
 * @param {string} exception
 * @param {string} host
 * @param {number} port
 */
function matches(exception, host, port) {
  const [, place = exception, onlyPort] = /^(\[.*\]|[^:]*):(\d+)$/.exec(exception) ?? [];
  if (onlyPort !== undefined && Number(onlyPort) !== port) return false;
  if (place === '*') return true;
  const [address = '', bits] = place.replace(/[[\]]/g, '').split('/');
  const version = net.isIP(address);
  if (version === 0) return net.isIP(host) === 0 && `.${host}`.endsWith(`.${place.replace(/^\*?\./, '')}`);
  const [family, bitsMax] = version === 4 ? /** @type {const} */ (['ipv4', 32]) : /** @type {const} */ (['ipv6', 128]);
  const length = bits === undefined ? bitsMax : /^\d+$/.test(bits) ? Number(bits) : Infinity;
  if (net.isIP(host) !== version || length > bitsMax) return false;
  const range = new net.BlockList();
  range.addSubnet(address, length, family);
  return range.check(host, family);
}

/**
 * Asks a proxy for a connection to an endpoint.
 * @param {URL} proxy
 * @param {{ host: string, port: number }} endpoint
 * @param {Set<{ destroy(error?: Error): unknown }>} open contains the request while it waits
 * @returns {Promise<net.Socket>}
 */
function tunnel(proxy, endpoint, open) {
  const [username, password] = [proxy.username, proxy.password].map(decodeURIComponent);
  const target = `${net.isIPv6(endpoint.host) ? `[${endpoint.host}]` : endpoint.host}:${endpoint.port}`;
  const login = `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`;
  const headers = { Host: target, ...(username ? { 'Proxy-Authorization': login } : {}) };
  const host = proxy.hostname.replace(/^\[|\]$/g, '');

  return new Promise((resolve, reject) => {
    const request = http.request({ host, port: proxy.port || 80, method: 'CONNECT', path: target, headers });
    const timer = setTimeout(() => request.destroy(new Error('the proxy does not answer')), CONNECT_MS);
    open.add(request);
    request.once('close', () => {
      clearTimeout(timer);
      open.delete(request);
    });
    request.once('connect', (response, socket) => {
      if (response.statusCode === 200) return resolve(socket.unref());
      socket.destroy();
      reject(new Error(`the proxy answers with status ${response.statusCode}`));
    });
    request.on('error', reject).end();
  });
}

module.exports = { proxyOf, tunnel };
