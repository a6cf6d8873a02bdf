/** Documents as the program's own types. */
'use strict';

const { InvalidDocument, namesOf } = require('../errors.js');
const { within } = require('../time.js');
const { parseJson } = require('./json.js');

/**
 * A function of the parsed JSON, or a schema of zod, valibot and other libraries (https://standardschema.dev). Both can
 * be asynchronous.
 * @template T
 * @typedef {((value: any) => T | PromiseLike<T>) | StandardSchema<T>} Parser
 */

/**
 * @template T
 * @typedef {{ '~standard': {
 *   validate: (value: unknown) => SchemaResult<T> | Promise<SchemaResult<T>>,
 *   types?: { output: T } | undefined,
 * } }} StandardSchema
 */

/**
 * @template T
 * @typedef {{ value: T, issues?: undefined } | { issues: ReadonlyArray<SchemaIssue> }} SchemaResult
 */

/** @typedef {{ message: string, path?: ReadonlyArray<PropertyKey | { key: PropertyKey }> | undefined }} SchemaIssue */

// The other documents of a revision wait for a check, so that all change together.
const CHECK_MS = 10_000;

/**
 * Fails for what is neither a function nor a schema, such as options in the place of the parser.
 * @param {any} parser
 */
function checkParser(parser) {
  if (typeof parser !== 'function' && typeof parser?.['~standard']?.validate !== 'function') {
    throw new TypeError('the first argument must be a Standard Schema, a function or undefined');
  }
}

/**
 * Parses a document as the program's type. Masks instead of secrets are never accepted as values.
 * @template T
 * @param {{ text: string, masked: string[] }} content
 * @param {string} name the document, for errors
 * @param {Parser<T>} parser
 * @param {(value: T) => unknown} [check]
 * @param {(data: unknown) => void} [protect] gets the data that several readers will share
 * @returns {Promise<T>}
 */
async function parseDocument({ text, masked: [masked] }, name, parser, check, protect) {
  if (masked !== undefined) throw new InvalidDocument(namesOf(masked), 'the caller may not read this secret', name);
  const parse = async () => {
    const json = parseJson(text);
    const result = '~standard' in parser ? await parser['~standard'].validate(json) : { value: await parser(json) };
    if ('issues' in result && result.issues) throw result;
    const { value } = /** @type {{ value: T }} */ (result);
    await check?.(value);
    // The result of a function can refer to objects of the program, so only its parts from the document count.
    protect?.('~standard' in parser ? value : json);
    return { value };
  };
  const parsed = await within(CHECK_MS, parse()).catch((error) => {
    throw rejectionOf(error, name);
  });
  if (parsed) return parsed.value;
  const expected = `a result of the check within ${CHECK_MS / 1_000} s`;
  throw new InvalidDocument('', `expected ${expected}`, name, expected);
}

/**
 * A new error, because the original one can contain values, and `cause` is printed with stack traces.
 * @param {any} error
 * @param {string} name
 */
function rejectionOf(error, name) {
  if (error instanceof InvalidDocument) {
    return new InvalidDocument(namesOf(error.pointer), error.reason, name, error.expected);
  }
  const issue = Array.isArray(error?.issues) ? error.issues[0] : undefined;
  const names = Array.from(issue?.path ?? [], (part) => String(typeof part === 'object' ? part.key : part));
  return new InvalidDocument(names, String(issue?.message ?? error?.message ?? error), name, expectationOf(issue));
}

/**
 * What a schema demands. Unlike the message of an issue, these fields come from the schema and not from the document.
 * @param {any} issue
 */
function expectationOf(issue) {
  if (typeof issue?.expected === 'string') return issue.expected;
  if (typeof issue?.maximum === 'number') return `${issue.inclusive ? 'at most' : 'less than'} ${issue.maximum}`;
  if (typeof issue?.minimum === 'number') return `${issue.inclusive ? 'at least' : 'more than'} ${issue.minimum}`;
  return '';
}

module.exports = { checkParser, parseDocument };
