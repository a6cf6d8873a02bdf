/** Secrets, which do not show their value when they are printed. */
'use strict';

/** A secret. Only its name and version are printed, also as JSON. */
class Secret {
  /** @type {Buffer} */
  #value;

  /**
   * @param {string} name
   * @param {number} version
   * @param {Buffer} value
   */
  constructor(name, version, value) {
    this.name = name;
    this.version = version;
    this.#value = value;
  }

  get value() {
    return this.#value;
  }

  /** The value as text. */
  text() {
    return this.#value.toString();
  }

  toString() {
    return `Secret ${this.name} version ${this.version}`;
  }
}

/**
 * The secret in the JSON of a member.
 * @param {{ name: string, version: number, value?: string }} fields
 */
function secretOf({ name, version, value = '' }) {
  return new Secret(name, version, Buffer.from(value, 'base64'));
}

module.exports = { Secret, secretOf };
