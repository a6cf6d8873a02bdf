// Conditions of rules and segments: in words, and as the rows of a form.

import { RawJson, read, write } from '../../api/json';
import { faultOfValue, guess, jsonOf, textOf, type Type, typeOf } from '../../api/typed';
import { pretty } from '../../parts/format';

/** What a row of the form tests. */
interface Comparison {
  /** In a sentence: `country is one of DE, FR`. */
  text: string;
  value: 'scalar' | 'list' | 'text' | 'number' | 'segment' | 'time' | 'none';
  /** What the first field names, if it is not an attribute. */
  subject?: 'Flag' | 'Group';
}

export const COMPARISONS: Record<string, Comparison> = {
  equals: { text: 'is', value: 'scalar' },
  'not equals': { text: 'is not', value: 'scalar' },
  in: { text: 'is one of', value: 'list' },
  'not in': { text: 'is none of', value: 'list' },
  startsWith: { text: 'starts with', value: 'text' },
  endsWith: { text: 'ends with', value: 'text' },
  contains: { text: 'contains', value: 'text' },
  '<': { text: '<', value: 'number' },
  '<=': { text: '≤', value: 'number' },
  '>': { text: '>', value: 'number' },
  '>=': { text: '≥', value: 'number' },
  version: { text: 'is a version', value: 'text' },
  exists: { text: 'exists', value: 'none' },
  missing: { text: 'is missing', value: 'none' },
  segment: { text: 'in the segment', value: 'segment' },
  'not segment': { text: 'not in the segment', value: 'segment' },
  after: { text: 'after', value: 'time' },
  before: { text: 'before', value: 'time' },
  flag: { text: 'is a flag that gives', value: 'list', subject: 'Flag' },
  slot: { text: 'is a group, in the slot', value: 'text', subject: 'Group' },
};

/** Whether a comparison has a first field: the attribute, the flag or the group. The others are about the user or the time. */
export const hasSubject = (comparison: string): boolean => !['segment', 'time'].includes(COMPARISONS[comparison]?.value ?? '');

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof RawJson);

/** A text that looks like a number, or like several values, has quotes. */
const words = (value: unknown): string => {
  if (Array.isArray(value)) return value.map(words).join(', ');
  return typeof value === 'string' && !/^(true|false|-?[\d.]+)$|,/.test(value) ? value : write(value);
};

/** A condition in words. What has no words remains JSON, so that nothing is left out. */
export function conditionText(condition: unknown): string {
  const json = write(condition);
  if (!isRecord(condition)) return json;
  const entries = Object.entries(condition);
  const [[kind, value] = ['', undefined]] = entries;
  if (entries.length === 1) {
    const several = Array.isArray(value) && value.length > 0 ? value.map((one) => (isSimple(one) ? conditionText(one) : `(${conditionText(one)})`)) : undefined;
    if (kind === 'all' && several) return several.join(' and ');
    if (kind === 'any' && several) return several.join(' or ');
    if (kind === 'not') return `not (${conditionText(value)})`;
    if (kind === 'segment') return `in the segment ${words(value)}`;
    if (kind === 'after' || kind === 'before') return `${kind} ${words(value)}`;
    return json;
  }
  const { attribute, flag, variants, group, slot, ...tests } = condition;
  if (flag !== undefined && Array.isArray(variants) && entries.length === 2) return `the flag ${words(flag)} is ${variants.map(words).join(' or ')}`;
  if (group !== undefined && slot !== undefined && entries.length === 2) return `in the slot ${words(slot)} of the group ${words(group)}`;
  const parts = Object.entries(tests).map(([name, expected]) => {
    if (name === 'exists' && typeof expected === 'boolean') return expected ? 'exists' : 'is missing';
    const comparison = Object.hasOwn(COMPARISONS, name) ? COMPARISONS[name] : undefined;
    return comparison && `${comparison.text} ${words(expected)}`;
  });
  if (typeof attribute !== 'string' || parts.includes(undefined)) return json;
  return `${attribute} ${parts.join(' and ')}`;
}

const isSimple = (condition: unknown): boolean => isRecord(condition) && !('all' in condition) && !('any' in condition);

/** A row of the form. */
export interface Test {
  attribute: string;
  comparison: string;
  value: string;
  /** Of the values of `is` and `is one of`; empty as long as it follows the text. */
  type?: Type | '';
}

/** How many of the conditions must hold. */
export const JOINS = {
  all: 'all of these hold',
  any: 'one of these holds',
  none: 'none of these holds',
  'not all': 'not all of these hold',
} as const;

/** Conditions that belong together. Without any, the condition always holds. */
export interface ConditionForm {
  join: keyof typeof JOINS;
  /** Rows, and further groups of rows. */
  tests: (Test | ConditionForm)[];
  /** A condition for which there are no fields, as JSON; otherwise empty. */
  json: string;
}

export const isGroup = (part: Test | ConditionForm): part is ConditionForm => 'tests' in part;

/** An element of a list as people type it. Quotes keep commas and outer spaces. */
const elementText = (value: unknown): string => (typeof value === 'string' && /^[^\s,"]([^,"\n\r]*[^\s,"])?$/.test(value) ? value : write(value));

/** Splits a list at its commas, except for those in quotes. */
export const elementsOf = (text: string): string[] => (text.match(/\s*"(?:[^"\\]|\\.)*"|[^,]+/g) ?? []).map((one) => one.trim()).filter(Boolean);

/** A text without its quotes, if it has any. */
export const unquoted = (text: string): string => (guess(text) === 'json' && text.trim().startsWith('"') ? (JSON.parse(text) as string) : text);

/** One typed value as an element of a list. */
export function elementOf(typed: string): string {
  const text = typed.trim();
  if (unquoted(text) !== text) return text;
  // Spreadsheets double the quotes within a quoted cell.
  return elementText(/^"(.*)"$/s.exec(text)?.[1]?.replaceAll('""', '"') ?? text);
}

/** The lines and cells of a pasted text. */
export const cellsOf = (text: string): string[] => text.split(/[\r\n\t]+/).map((cell) => cell.trim()).filter(Boolean);

/** The elements in a pasted text. A cell of a column can contain commas, unless it is a list with a comma after each line. */
export function pastedElements(text: string): string[] {
  const cells = cellsOf(text);
  const isColumn = cells.length > 1 && !cells[0]?.endsWith(',');
  return (isColumn ? cells : cells.flatMap(elementsOf)).map(elementOf);
}

/** What a row becomes if several values are pasted in place of its only one; `undefined` if it cannot have several. */
export function withSeveral(test: Test, cells: readonly string[]): Test | ConditionForm | undefined {
  const { comparison } = test;
  if (comparison.endsWith('equals')) return { ...test, comparison: comparison.replace('equals', 'in'), value: pastedElements(cells.join('\n')).join(', ') };
  return COMPARISONS[comparison]?.value === 'text' ? { join: 'any', tests: cells.map((value) => ({ ...test, value })), json: '' } : undefined;
}

/** Whether the user chooses the type of the value. Other comparisons have one type. */
export const hasType = (comparison: string): boolean => /^(not )?(equals|in)$/.test(comparison);

/** The typed values of a row. */
function textsOf({ comparison, value, type }: Test): string[] {
  if (COMPARISONS[comparison]?.value === 'list') return elementsOf(value).map(unquoted);
  return [type || !hasType(comparison) ? value : unquoted(value)];
}

/** The type of the values of a row. */
export function typeOfTest({ comparison, value, type }: Test): Type {
  const kind = COMPARISONS[comparison]?.value;
  if (!hasType(comparison)) return kind === 'number' ? 'number' : 'text';
  if (type) return type;
  const [first = 'text', ...others] = new Set((kind === 'list' ? elementsOf(value) : [value]).map(guess));
  return others.length > 0 || first === 'json' ? 'text' : first;
}

/** The rows of a condition without further levels; `undefined` if they cannot express it. */
function testsOf(condition: unknown): Test[] | undefined {
  if (!isRecord(condition)) return undefined;
  const names = Object.keys(condition);
  if (names.length === 1) {
    const { not, segment, after, before } = condition;
    if (typeof segment === 'string') return [{ attribute: '', comparison: 'segment', value: segment }];
    if (typeof after === 'string') return [{ attribute: '', comparison: 'after', value: after }];
    if (typeof before === 'string') return [{ attribute: '', comparison: 'before', value: before }];
    const [inner, ...others] = testsOf(not) ?? [];
    const comparison = `not ${inner?.comparison ?? ''}`;
    return inner && others.length === 0 && Object.hasOwn(COMPARISONS, comparison) ? [{ ...inner, comparison }] : undefined;
  }
  const { attribute, flag, variants, group, slot, ...tests } = condition;
  if (names.length === 2 && typeof flag === 'string' && Array.isArray(variants)) return [{ attribute: flag, comparison: 'flag', value: variants.map(elementText).join(', ') }];
  if (names.length === 2 && typeof group === 'string' && typeof slot === 'string') return [{ attribute: group, comparison: 'slot', value: slot }];
  if (typeof attribute !== 'string' || [flag, variants, group, slot].some((one) => one !== undefined)) return undefined;
  const rows = Object.entries(tests).map(([name, expected]): Test | undefined => {
    if (name === 'exists') return { attribute, comparison: expected === false ? 'missing' : 'exists', value: '' };
    if (!Object.hasOwn(COMPARISONS, name)) return undefined;
    // A reference in place of a list or a number.
    if (typeof expected === 'string' && ['list', 'number'].includes(COMPARISONS[name]?.value ?? '')) return undefined;
    const [type = 'text', ...others] = new Set([expected].flat().map((one) => typeOf(write(one))));
    // A row has one type and one line.
    if (others.length > 0 || type === 'json' || (typeof expected === 'string' && expected.includes('\n'))) return undefined;
    const value = Array.isArray(expected) ? expected.map(elementText).join(', ') : textOf(write(expected), type);
    return { attribute, comparison: name, value, type: hasType(name) ? type : '' };
  });
  return rows.length > 0 && rows.every((row) => row !== undefined) ? rows : undefined;
}

/** The conditions that `all`, `any` or `not` joins; `undefined` for other conditions. */
function joinOf(condition: unknown): { join: ConditionForm['join']; parts: unknown[] } | undefined {
  if (!isRecord(condition) || Object.keys(condition).length !== 1) return undefined;
  const { all, any, not } = condition;
  // Without conditions, `all` and `any` are opposites, which the form cannot express.
  if (Array.isArray(all) && all.length > 0) return { join: 'all', parts: all };
  if (Array.isArray(any) && any.length > 0) return { join: 'any', parts: any };
  if (not === undefined) return undefined;
  const inner = joinOf(not);
  if (inner?.join === 'any') return { join: 'none', parts: inner.parts };
  if (inner?.join === 'all') return { join: 'not all', parts: inner.parts };
  return { join: 'none', parts: [not] };
}

/** What a condition adds to a group. */
function partsOf(condition: unknown, join: ConditionForm['join']): ConditionForm['tests'] {
  const rows = testsOf(condition);
  // Two bounds of one attribute must both hold.
  if (rows) return join === 'all' || rows.length === 1 ? rows : [{ join: 'all', tests: rows, json: '' }];
  return [formOfCondition(condition)];
}

export function formOfCondition(condition: unknown): ConditionForm {
  if (condition === undefined || condition === null) return { join: 'all', tests: [], json: '' };
  const rows = testsOf(condition);
  if (rows) return { join: 'all', tests: rows, json: '' };
  const joined = joinOf(condition);
  if (!joined) return { join: 'all', tests: [], json: pretty(write(condition)) };
  return { join: joined.join, tests: joined.parts.flatMap((part) => partsOf(part, joined.join)), json: '' };
}

function conditionOfTest(test: Test): object {
  const { attribute, comparison, value } = test;
  if (comparison.startsWith('not ')) return { not: conditionOfTest({ ...test, comparison: comparison.slice(4) }) };
  if (comparison === 'exists' || comparison === 'missing') return { attribute, exists: comparison === 'exists' };
  if (!hasSubject(comparison)) return { [comparison]: value };
  if (comparison === 'flag') return { flag: attribute, variants: textsOf(test) };
  if (comparison === 'slot') return { group: attribute, slot: value.trim() };
  const values = textsOf(test).map((text) => read(jsonOf(text, typeOfTest(test)) ?? 'null'));
  return { attribute, [comparison]: COMPARISONS[comparison]?.value === 'list' ? values : values[0] };
}

/** The condition of a form; `undefined` if it always holds. Fails if its JSON is invalid. */
export function conditionOf({ join, tests, json }: ConditionForm): unknown {
  if (json.trim()) return read(json);
  const parts = tests.map((part) => (isGroup(part) ? conditionOf(part) : conditionOfTest(part)));
  if (parts.length === 0) return undefined;
  const joined = parts.length === 1 ? parts[0] : { [join === 'all' || join === 'not all' ? 'all' : 'any']: parts };
  return join === 'none' || join === 'not all' ? { not: joined } : joined;
}

function faultOfTest(test: Test): string {
  const { attribute, comparison, value } = test;
  const { value: kind, subject = 'Attribute' } = COMPARISONS[comparison] ?? {};
  if (hasSubject(comparison) && !attribute.trim()) return `A condition has no ${subject.toLowerCase()}.`;
  if (kind !== 'none' && !value.trim()) return `The condition on ${attribute || 'the user'} has no value.`;
  if (kind === 'number' && faultOfValue(value, 'number')) return `${attribute} is compared with “${value}”, which is not a number.`;
  return textsOf(test).map((text) => faultOfValue(text, typeOfTest(test))).find(Boolean) ?? '';
}

/** What is missing in a form; empty if it is complete. */
export function faultOfCondition({ tests, json }: ConditionForm): string {
  if (json.trim()) {
    try {
      JSON.parse(json);
    } catch (error) {
      return `The condition is not valid JSON: ${String(error).replace('SyntaxError: ', '')}`;
    }
    return '';
  }
  for (const part of tests) {
    const isEmpty = isGroup(part) && part.tests.length === 0 && !part.json.trim();
    const fault = isEmpty ? 'A group has no conditions.' : isGroup(part) ? faultOfCondition(part) : faultOfTest(part);
    if (fault) return fault;
  }
  return '';
}
