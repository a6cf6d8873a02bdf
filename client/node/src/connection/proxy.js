/** Connections through the proxy in `HTTPS_PROXY`. */
'use strict';

const http = require('node:http');
const https = require('node:https');
const net = require('node:net');
const tls = require('node:tls');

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

/** Connects to members through a proxy. */
class ProxyAgent extends https.Agent {
  /** @type {URL} */
  #proxy;

  /**
   * @param {URL} proxy
   * @param {https.AgentOptions} options
   */
  constructor(proxy, options) {
    super(options);
    this.#proxy = proxy;
  }

  /**
   * @override
   * @param {any} options
   * @param {any} [callback]
   * @returns {any}
   */
  createConnection(options, callback) {
    const { hostname, port } = this.#proxy;
    const [username, password] = [this.#proxy.username, this.#proxy.password].map(decodeURIComponent);
    const target = `${net.isIPv6(options.host) ? `[${options.host}]` : options.host}:${options.port}`;
    const login = `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`;
    const headers = { Host: target, ...(username ? { 'Proxy-Authorization': login } : {}) };
    const host = hostname.replace(/^\[|\]$/g, '');
    const request = http.request({ host, port: port || 80, method: 'CONNECT', path: target, headers });
    const timer = setTimeout(() => request.destroy(new Error('the proxy does not answer')), CONNECT_MS);
    request.once('close', () => clearTimeout(timer));
    request.once('connect', (response, socket) => {
      clearTimeout(timer);
      if (response.statusCode !== 200) {
        socket.destroy();
        callback(new Error(`the proxy answers with status ${response.statusCode}`));
        return;
      }
      callback(null, tls.connect({ ...options, socket }));
    });
    request.once('error', (error) => callback(error));
    request.end();
  }
}

module.exports = { ProxyAgent, proxyOf };
