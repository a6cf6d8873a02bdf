/** What an HTTP answer means: whether it comes from Meridian, and which error it describes. */
'use strict';

const { errorOfFields } = require('../errors.js');

/** @typedef {import('node:http').IncomingHttpHeaders} Headers */

/**
 * @typedef {object} Answer
 * @property {number} status
 * @property {Headers} headers
 * @property {string} text
 * @property {number} sentAt when the attempt began that got this answer, by `performance.now`
 */

const CODE_HEADER = 'grpc-metadata-meridian-code';
const MARKS = ['meridian-cluster', 'meridian-agent', 'meridian-source', CODE_HEADER];
const RETRY_AFTER_MS_MAX = 30_000;

/** @param {Headers} headers */
function isMarked(headers) {
  return MARKS.some((name) => name in headers);
}

/**
 * Whether a member or an agent has answered, and not a proxy. Agents before version 0.2 do not mark all answers.
 * @param {Answer} answer
 * @param {string} [field] one that the JSON of a successful answer has
 */
function isFromMeridian({ status, headers, text }, field) {
  if (isMarked(headers)) return true;
  const json = headers['content-type']?.includes('json') ? jsonOf(text) : undefined;
  if (status < 300) return field !== undefined && json?.[field] !== undefined;
  return [json?.code, json?.errorCode].some((code) => typeof code === 'string' && /^[A-Z][A-Z0-9_]*$/.test(code));
}

/**
 * The error that an answer of Meridian describes.
 * @param {Answer} answer
 */
function errorOfAnswer(answer) {
  const json = jsonOf(answer.text);
  // Streams of etcd's gateway wrap their errors.
  const fields = typeof json?.error === 'object' ? json.error : json;
  const error = errorOfFields(answer.status, fields, answer.headers[CODE_HEADER]?.toString());
  if (error.isUnavailable) error.retryAfterMs = retryAfterMsOf(answer);
  return error;
}

/**
 * How long a refusal asks to wait; zero for other answers.
 * @param {Answer} answer
 */
function retryAfterMsOf({ status, headers }) {
  const text = [429, 503].includes(status) ? (headers['retry-after'] ?? '') : '';
  const ms = /^\d+$/.test(text) ? Number(text) * 1_000 : Date.parse(text) - Date.now();
  return ms > 0 ? Math.min(ms, RETRY_AFTER_MS_MAX) : 0;
}

/**
 * Undefined instead of the error of `JSON.parse`, which would contain a part of the text.
 * @param {string} text
 * @returns {any}
 */
function jsonOf(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

module.exports = { errorOfAnswer, isFromMeridian, isMarked, jsonOf, retryAfterMsOf };
