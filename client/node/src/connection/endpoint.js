/** The addresses of members and agents. */
'use strict';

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
function endpointOf(given) {
  const text = given.trim();
  const [, socketPath] = /^unix:(?:\/\/)?(.+)$/.exec(text) ?? [];
  if (socketPath) return { name: text, host: 'localhost', port: 80, isTls: false, prefix: '', socketPath };
  const address = text.includes('://') ? text : `http://${text}`;
  // The message must not contain the password.
  if (/^[^/]*\/\/[^/]*@/.test(address)) {
    throw new TypeError('an endpoint cannot contain a user: use a token or a client certificate');
  }
  const url = URL.canParse(address) ? new URL(address) : undefined;
  if (!url || !['http:', 'https:'].includes(url.protocol) || text === 'unix:') {
    throw new TypeError(`'${text}' is not an endpoint: expected http://HOST:PORT, https://HOST:PORT or unix:PATH`);
  }
  const isTls = url.protocol === 'https:';
  const prefix = url.pathname.replace(/\/+$/, '');
  const host = url.hostname.replace(/^\[|\]$/g, '');
  return { name: url.origin + prefix, host, port: Number(url.port || (isTls ? 443 : 80)), isTls, prefix };
}

module.exports = { endpointOf };
