/** The parts of a transaction and its result, and their form in etcd's JSON gateway. */
'use strict';

const { checkOptions, checkWhole } = require('../options.js');
const { encodeKey, encodeValue, entryOf, rangeToDelete } = require('./entry.js');

/** @typedef {import('./entry.js').Bytes} Bytes */
/** @typedef {import('./lease.js').Lease | string} LeaseOrId */

/**
 * Compares one field of a key's entry; `is` is `==` by default. The numbers of an absent key are zero, and no condition
 * on its value holds.
 * @typedef {{ key: Bytes, is?: '==' | '!=' | '<' | '>' } & (
 *   { value: Bytes } | { revision: number } | { createRevision: number } | { version: number }
 * )} Condition
 */

/**
 * @typedef {{ put: Bytes, value: Bytes, lease?: LeaseOrId } | { delete: Bytes } | { deletePrefix: Bytes }
 *   | { get: Bytes }} Operation
 */

/**
 * @typedef {object} Transaction
 * @property {readonly Condition[]} [when]
 * @property {readonly Operation[]} [then] run if all conditions hold
 * @property {readonly Operation[]} [otherwise]
 */

/**
 * @typedef {object} TransactionResult
 * @property {boolean} succeeded whether all conditions held
 * @property {number} revision that of the writes; without writes, that of the reads
 * @property {(import('./entry.js').Entry | undefined)[]} entries one for each `get` that has run
 * @property {number} deleted the number of deleted keys
 */

const RESULTS = new Map(Object.entries({ '==': 'EQUAL', '!=': 'NOT_EQUAL', '<': 'LESS', '>': 'GREATER' }));
const TARGETS = new Map([
  ['value', { target: 'VALUE', field: 'value' }],
  ['revision', { target: 'MOD', field: 'mod_revision' }],
  ['createRevision', { target: 'CREATE', field: 'create_revision' }],
  ['version', { target: 'VERSION', field: 'version' }],
]);

/**
 * @param {Transaction} transaction
 * @returns {object}
 */
function requestOf(transaction) {
  checkOptions('transaction', transaction, ['when', 'then', 'otherwise']);
  const { when = [], then = [], otherwise = [] } = transaction;
  return { compare: when.map(compareOf), success: then.map(operationOf), failure: otherwise.map(operationOf) };
}

/** @param {Condition} condition */
function compareOf({ key, is = '==', ...operands }) {
  const [[name, operand] = ['', undefined], ...others] = Object.entries(operands);
  const [compared, result] = [TARGETS.get(name), RESULTS.get(is)];
  if (!compared || others.length > 0) {
    throw new TypeError(`a condition has a key and exactly one of ${[...TARGETS.keys()].join(', ')}`);
  }
  if (!result) throw new TypeError(`'is' of a condition is one of ${[...RESULTS.keys()].join(', ')}`);

  if (name !== 'value') checkWhole(`${name} of a condition`, operand, 0);
  const { target, field } = compared;
  return { key: encodeKey(key), target, result, [field]: name === 'value' ? encodeValue(operand) : operand };
}

/** @param {Operation} operation */
function operationOf(operation) {
  if ('put' in operation) {
    checkOptions('put', operation, ['put', 'value', 'lease']);
    return { request_put: putOf(operation.put, operation.value, operation.lease) };
  }
  if (Object.keys(operation).length === 1) {
    if ('get' in operation) return { request_range: { key: encodeKey(operation.get) } };
    if ('delete' in operation) return { request_delete_range: { key: encodeKey(operation.delete) } };
    if ('deletePrefix' in operation) return { request_delete_range: rangeToDelete(operation.deletePrefix) };
  }
  throw new TypeError('an operation is { put, value, lease }, { delete }, { deletePrefix } or { get }');
}

/**
 * @param {Bytes} key
 * @param {Bytes} value
 * @param {LeaseOrId} [lease]
 */
function putOf(key, value, lease) {
  return { key: encodeKey(key), value: encodeValue(value), lease: typeof lease === 'object' ? lease.id : lease };
}

/**
 * @param {any} json
 * @returns {TransactionResult}
 */
function resultOf(json) {
  /** @type {any[]} */
  const responses = json.responses ?? [];
  return {
    succeeded: Boolean(json.succeeded),
    revision: Number(json.header?.revision ?? 0),
    entries: responses.filter((one) => one.response_range).map((one) => entryOf(one.response_range)),
    deleted: responses.reduce((sum, one) => sum + Number(one.response_delete_range?.deleted ?? 0), 0),
  };
}

module.exports = { putOf, requestOf, resultOf };
