// Waiting changes with what they would change.

import { type Applied, type Difference, type Item, nameOf, type Plan, readWaiting, readWaitingPlan, type Waiting } from '../api/configuration';
import { count, plural } from '../parts/format';
import { FILE } from './effects';

export interface Pending extends Omit<Waiting, 'plan'> {
  /** Empty if the user may not see them. */
  items: Item[];
  /** Absent if the user may not see it, and for all but the newest changes. */
  plan: Plan | undefined;
}

/** The server plans no more changes for one request. */
export const PLANS_MAX = 20;
const VALUE_CHARS = 24;

export async function readPending(signal: AbortSignal): Promise<Pending[]> {
  const all = (await readWaiting(signal, PLANS_MAX)).toSorted((a, b) => b.unix_ms - a.unix_ms);
  return all.map((one) => ({ ...one, items: one.plan?.items ?? [], plan: one.plan ?? undefined }));
}

/** The plans of some changes, by their IDs. A plan that the user may not see is missing. */
export async function readPlans(ids: readonly string[], signal: AbortSignal): Promise<Map<string, Plan>> {
  const plans = await Promise.allSettled(ids.map(async (id) => [id, await readWaitingPlan(id, signal)] as const));
  return new Map(plans.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : [])));
}

function short(value: string): string {
  if (value === '') return '(hidden)';
  return value.length > VALUE_CHARS ? `${value.slice(0, VALUE_CHARS)}…` : value;
}

/** Objects and lists of them, such as the rules of a flag, are read in the change itself. */
const isLarge = (value: string | undefined) => !!value && /^(\{.|\[\{)/.test(value) && value.length > VALUE_CHARS;

function differenceText({ path, before, after }: Difference): string {
  const name = path.replace(/^\//, '') || 'content';
  if (path === FILE) return 'comments or notation';
  if (after === undefined) return `${name} removed`;
  if (isLarge(before) || isLarge(after)) return `${name} ${before === undefined ? 'added' : 'changed'}`;
  return before === undefined ? `${name} = ${short(after)}` : `${name} ${short(before)} → ${short(after)}`;
}

/** The reason of a change, or its content: `checkout/limits: max_items 200 → 5000 in prod`. */
export function titleOfChange({ id, reason, items }: Pick<Applied, 'id' | 'reason' | 'items'>): string {
  return reason || contentOfChange(items) || id;
}

export function contentOfChange(items: readonly Item[]): string {
  const [first] = items;
  if (!first) return '';
  const [one] = first.differences;
  const place = first.layer?.place.replace(/^environment\//, '');
  const name = first.layer ? `${nameOf(first.layer)}${one ? `: ${differenceText(one)}` : ''} in ${place}` : first.what;
  const others = items.reduce((sum, item) => sum + Math.max(item.differences.length, 1), 0) - 1;
  return others > 0 ? `${name} and ${plural(others, 'more value')}` : name;
}

/** The environments in whose own layers something changes. */
export const environmentsOf = (items: readonly Item[]): string[] => [...new Set(items.flatMap(({ layer }) => /^environment\/(.*)/.exec(layer?.place ?? '')?.[1] ?? []))];

/** What a change edits, without values: `checkout/limits in prod and 2 more`. */
export function subjectOf(items: readonly Item[]): string {
  const names = items.slice(0, 2).map(({ layer, what }) => (layer ? `${nameOf(layer)} in ${layer.place.replace(/^environment\//, '')}` : what));
  return `${names.join(', ')}${items.length > 2 ? ` and ${count(items.length - 2)} more` : ''}`;
}

/** Whether a change can matter in an environment. `lineage` is the environment with those that it inherits from. */
export function concerns({ items }: Pick<Applied, 'items'>, lineage: readonly string[]): boolean {
  const environmentOf = ({ layer, what }: Item) => (layer ? /^environment\/(.*)/.exec(layer.place) : /^secret \S+@(\S+)/.exec(what))?.[1];
  return items.length === 0 || items.map(environmentOf).some((name) => !name || lineage.includes(name));
}
