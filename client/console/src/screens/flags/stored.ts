// Definitions for forms. The definitions that programs get have resolved references, and secrets
// that are revealed or masked; a form would write these back.

import { type Leaf, membersOf, readExplained } from '../../api/configuration';
import { read } from '../../api/json';
import { isRecord } from './condition';

/** A flag or a segment with its stored text, and the revision at which it was read. */
export interface Stored<T> {
  definition: T;
  revision: number;
}

const TEXTS = ['if', 'description', 'owner', 'by'];

/**
 * The value of a leaf as it is stored. A field for a number or a list cannot hold a reference, so it
 * shows the value, and the member keeps the reference as long as that value stays.
 */
function storedValue({ value = 'null', said }: Leaf, [field = '', ...below]: string[]): unknown {
  const resolved = read(value);
  const stored = read(said.findLast(({ counts }) => counts)?.value || value);
  if (TEXTS.includes(field) || (field === 'variants' && below.length > 0)) return stored;
  if (!Array.isArray(resolved) || !Array.isArray(stored)) return resolved;
  if (field !== 'rules') return stored;
  return resolved.map((rule: Record<string, unknown>, place) => {
    const own: unknown = stored[place];
    if (!isRecord(own)) return rule;
    return { ...rule, ...('if' in own && { if: own.if }), ...('logic' in own && { logic: own.logic }) };
  });
}

/** Reads the definition at a path such as `/flags/basket`; `undefined` if there is none. */
export async function readStored<T>(application: string, environment: string, path: string, signal: AbortSignal): Promise<Stored<T> | undefined> {
  const explained = await readExplained(application, 'flags', { environment }, signal, { find: path });
  // Names of users can be any text, also `__proto__`.
  const empty = () => Object.create(null) as Record<string, unknown>;
  const root = empty();
  for (const leaf of explained.leaves) {
    if (leaf.value === undefined || !`${leaf.path}/`.startsWith(`${path}/`)) continue;
    const steps = membersOf(leaf.path.slice(path.length));
    const parents = ['definition', ...steps];
    const name = parents.pop() ?? '';
    const parent = parents.reduce((object, step) => (object[step] ??= empty()) as Record<string, unknown>, root);
    parent[name] = storedValue(leaf, steps);
  }
  return root.definition === undefined ? undefined : { definition: root.definition as T, revision: explained.read_revision };
}
