/** A self-signed certificate for 127.0.0.1 (RFC 5280), so that tests need neither a stored key nor a tool. */

import { X509Certificate, generateKeyPairSync, sign } from 'node:crypto';

/**
 * A value in DER.
 * @param {number} tag
 * @param {Buffer[]} parts
 */
function der(tag, ...parts) {
  const content = Buffer.concat(parts);
  const { length } = content;
  const size = length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.from([tag, ...size]), content]);
}

const hex = (/** @type {string} */ text) => Buffer.from(text, 'hex');
const sequence = (/** @type {Buffer[]} */ ...parts) => der(0x30, ...parts);

export function selfSigned() {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const ed25519 = sequence(hex('06032b6570'));
  const name = sequence(der(0x31, sequence(hex('0603550403'), der(0x0c, Buffer.from('member')))));
  const validity = sequence(der(0x17, Buffer.from('200101000000Z')), der(0x18, Buffer.from('99991231235959Z')));
  const address = sequence(hex('0603551d11'), der(0x04, sequence(der(0x87, hex('7f000001')))));
  const versionAndSerial = hex('a003020102020101');

  const spki = publicKey.export({ type: 'spki', format: 'der' });
  const signed = sequence(versionAndSerial, ed25519, name, validity, name, spki, der(0xa3, sequence(address)));
  const certificate = sequence(signed, ed25519, der(0x03, hex('00'), sign(null, signed, privateKey)));
  return {
    cert: new X509Certificate(certificate).toString(),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
  };
}
