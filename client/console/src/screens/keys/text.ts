// Values of keys as text for people. Bytes that cannot be read are escaped or shown as a hex dump.

import { fromText, readable, toText } from '../../api/bytes';
import { size } from '../../parts/format';
import { compareLines } from '../../parts/lines';
import { hexDump } from './hex';

const EXCERPT_CHARS = 200;

/** The beginning of a value in one line. */
export function excerpt(value: string): string {
  if (value === '') return '(empty)';
  const text = toText(value);
  if (text === undefined) return `(binary, ${size(value.length)})`;
  return readable(fromText(text.slice(0, EXCERPT_CHARS).replace(/\s+/g, ' ')));
}

/** The lines that differ between two values. A value is absent if the key does not exist. */
export function differingLines(before: string | undefined, after: string | undefined): { mark: string; text: string }[] {
  const isBinary = [before, after].some((value) => value !== undefined && toText(value) === undefined);
  const linesOf = (value = '') => (isBinary ? hexDump(value) : value.split('\n').map(readable).join('\n'));
  const lines = compareLines(linesOf(before), linesOf(after)).map(({ kind, text }) => ({ mark: kind === 'added' ? '+' : '-', text }));

  // An empty value has no lines, and would look like a key that does not exist.
  if (before === '') lines.unshift({ mark: '-', text: '(empty)' });
  if (after === '') lines.push({ mark: '+', text: '(empty)' });
  return lines;
}
