// The values of a document's file, for an import that must add to them. Numbers keep their text.

import { defineScalarTag, NOT_RESOLVED } from 'js-yaml';

import { isJson, RawJson, read } from '../../api/json';
import { nameOf, type SourceFile } from './files';
import { readYaml, STANDARD } from './yaml';

type Members = Record<string, unknown>;

/** Without a tag of its own, js-yaml would not use the text of a number that is the name of a member. */
class Literal extends RawJson {
  readonly [Symbol.toStringTag] = 'Literal';
}

/** The server reads dates, `0644`, `0b1`, telephone numbers and `123e4567` as strings. */
const isNumber = (text: string): boolean => text !== '' && Number.isFinite(Number(text)) && !/^([-+]?0[\dbBXO]|\+\d{7,}$)/.test(text);

const SCHEMA = STANDARD.withTags(
  defineScalarTag('tag:yaml.org,2002:int', {
    implicit: true,
    resolve: (text) => (isNumber(text) ? new Literal(isJson(text) ? text : String(Number(text))) : NOT_RESOLVED),
    identify: () => false,
  }),
  defineScalarTag('tag:yaml.org,2002:float', { resolve: () => NOT_RESOLVED, identify: () => false }),
);

export const isObject = (value: unknown): value is Members => !!value && typeof value === 'object' && !Array.isArray(value) && !(value instanceof RawJson);

/** The members of a file in standard YAML or JSON; `undefined` for any other file. */
export function valuesOf({ path, text }: SourceFile): Members | undefined {
  const { format } = nameOf(path);
  try {
    const content = format === 'json' ? read(text) : format === 'yaml' ? (readYaml(text, SCHEMA) ?? {}) : undefined;
    return isObject(content) ? content : undefined;
  } catch {
    // The server accepts more, and reports real errors with their line.
    return undefined;
  }
}

export const valueAt = (value: unknown, names: readonly string[]): unknown =>
  names.reduce((at, name) => (isObject(at) && Object.hasOwn(at, name) ? at[name] : undefined), value);

/** A copy with one more value. Aliases of YAML share their objects, so nothing is changed in place. */
export function withValue(parent: unknown, [name = '', ...rest]: readonly string[], value: unknown): Members {
  return { ...(isObject(parent) && parent), [name]: rest.length > 0 ? withValue(valueAt(parent, [name]), rest, value) : value };
}
