/** What a live value follows, and its names in messages, requests and the cache. */
'use strict';

/** @typedef {{ environment: string, region: string, labels: Record<string, string>, committedOnly: boolean }} Target */

/**
 * `flags` are the definitions of flags, as members prepare them for SDKs.
 * @typedef {{ kind: 'document' | 'flags' | 'secret', application: string, document: string, target: Target }} Address
 */

/**
 * @param {string} name
 * @returns {Address}
 */
function addressOfSecret(name) {
  const target = { environment: '', region: '', labels: {}, committedOnly: true };
  return { kind: 'secret', application: '$secret', document: name, target };
}

/** @param {Address} address */
function nameOf({ kind, application, document, target }) {
  if (kind === 'secret') return `secret ${document}`;
  return `${application}/${document}${target.environment ? ` (${target.environment})` : ''}`;
}

/** @param {Target} target */
function targetMessage({ environment, region, labels }) {
  return { environment, region, labels };
}

/**
 * The path at which a document is read once.
 * @param {Address} address
 */
function pathOf({ application, document, target }) {
  return `/v1/config/${encodeURIComponent(application)}/${encodeURIComponent(document)}${queryOf(target)}`;
}

/**
 * The path of an operation of OFREP.
 * @param {Address} address
 * @param {string} operation
 */
function ofrepPathOf({ application, target }, operation) {
  const place = [application, target.environment].filter(Boolean).map(encodeURIComponent).join('/');
  return `/flags/${place}/ofrep/v1/${operation}${queryOf({ ...target, environment: '' })}`;
}

/** @param {Target} target */
function queryOf(target) {
  const labels = Object.entries(target.labels).map(([name, value]) => `${name}=${value}`);
  const given = Object.entries({ environment: target.environment, region: target.region, labels: labels.join() });
  const query = new URLSearchParams(given.filter(([, value]) => value)).toString();
  return query && `?${query}`;
}

/**
 * What distinguishes its file in the cache of a tenant.
 * @param {Address} address
 */
function cachePlace({ kind, application, document, target }) {
  const name = kind === 'flags' ? 'flags.flagd' : document;
  return [application, name, target.environment, target.region, ...Object.entries(target.labels).flat()];
}

module.exports = { addressOfSecret, cachePlace, nameOf, ofrepPathOf, pathOf, targetMessage };
