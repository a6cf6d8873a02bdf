/**
 * The part of a client's settings that selects its tenant, as a text that is the same in all SDKs (`docs/formats.md`).
 *
 * A claim stays the same when a credential is renewed, and has nothing that is secret.
 */
'use strict';

const { X509Certificate } = require('node:crypto');
const { readFileSync } = require('node:fs');

/** The claim of the tokens of the tenant `default`. */
const DEFAULT_TOKEN = 'token 1';
const TOKEN = /^mr(?:d_[tp]|[sjtb])_([0-9a-f]+)[-_]/;
const [VERSION_TAG, EXTENSIONS_TAG] = [0xa0, 0xa3];
// The object identifier 2.5.29.17.
const ALTERNATIVE_NAMES = Buffer.from('0603551d11', 'hex');

/**
 * The claim of the present credentials. Fails if they cannot be read.
 * @param {import('../settings.js').Settings} settings
 */
function claimOf(settings) {
  if (settings.tenant) return `tenant ${settings.tenant}`;
  const token = settings.token();
  if (!token && settings.tokenName) throw new Error(`${settings.tokenName} is empty`);
  const { cert } = settings.files;
  return ofToken(token ?? '') || (cert ? `certificate ${namesOf(readFileSync(cert)).toString('hex')}` : '');
}

/**
 * Empty for other tokens, such as that of an agent. Their hash could be guessed.
 * @param {string} token
 */
function ofToken(token) {
  const [, tenant] = TOKEN.exec(token) ?? [];
  if (tenant) return `token ${tenant}`;
  try {
    const { iss = '', sub = '', aud = '' } = JSON.parse(Buffer.from(token.split('.')[1] ?? '', 'base64url').toString());
    return `jwt ${iss} ${sub} ${[aud].flat().join()}`;
  } catch {
    return '';
  }
}

/**
 * The subject and the alternative names of a certificate (RFC 5280, section 4.1).
 * @param {Buffer} pem
 */
function namesOf(pem) {
  const fields = partsOf(partsOf(new X509Certificate(pem).raw)[0]);
  const subject = fields[0]?.[0] === VERSION_TAG ? 5 : 4;
  const extensions = partsOf(partsOf(fields.find((field) => field[0] === EXTENSIONS_TAG))[0]).map(partsOf);
  const alternatives = extensions.find(([id]) => id?.equals(ALTERNATIVE_NAMES)) ?? [];
  return Buffer.concat([...fields.slice(subject, subject + 1), ...alternatives.slice(-1)]);
}

/**
 * The elements within an element of DER, each with its tag and length.
 * @param {Buffer | undefined} element
 */
function partsOf(element) {
  const found = [];
  let rest = element?.subarray(sizesOf(element).head);
  while (rest?.length) {
    const { head, content } = sizesOf(rest);
    found.push(rest.subarray(0, head + content));
    rest = rest.subarray(head + content);
  }
  return found;
}

/** @param {Buffer} der */
function sizesOf(der) {
  const first = der.readUInt8(1);
  const digits = first - 0x80;
  return digits < 0 ? { head: 2, content: first } : { head: 2 + digits, content: der.readUIntBE(2, digits) };
}

module.exports = { DEFAULT_TOKEN, claimOf };
