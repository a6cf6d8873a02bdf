// Waiting changes with what they would change.

import { type Applied, type Description, type Item, type Plan, readWaiting, readWaitingPlan, type Statement, type Waiting } from '../api/configuration';
import { visible } from '../parts/format';
import { isMain } from './effects';

export interface Pending extends Omit<Waiting, 'plan'> {
  /** Empty if the user may not see them. */
  items: Item[];
  /** Absent if the user may not see it, and for all but the newest changes. */
  plan: Plan | undefined;
  description: Description | undefined;
}

/** The server plans no more changes for one request. */
export const PLANS_MAX = 20;

/** Only the plan knows which approvals still count: one must be given again after another change has altered the effect. */
export function withPlan(change: Waiting, plan = change.plan): Pending {
  return { ...change, plan, items: plan?.items ?? [], approvals: (plan ?? change).approvals, description: plan?.description };
}

export async function readPending(signal: AbortSignal): Promise<Pending[]> {
  const all = (await readWaiting(signal, PLANS_MAX)).toSorted((a, b) => b.unix_ms - a.unix_ms);
  return all.map((one) => withPlan(one));
}

/** The plans of some changes, by their IDs. A plan that the user may not see is missing. */
export async function readPlans(ids: readonly string[], signal: AbortSignal): Promise<Map<string, Plan>> {
  const plans = await Promise.allSettled(ids.map(async (id) => [id, await readWaitingPlan(id, signal)] as const));
  return new Map(plans.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : [])));
}

/** The first sentence of a description, where only one line fits. */
export function headlineOf(statements: readonly Statement[] = []): string {
  const [first, ...others] = statements.filter(isMain);
  return first ? `${visible(first.text)}${others.length > 0 ? ', and more' : ''}` : '';
}

/** The reason of a change, or what it does. */
export function titleOfChange({ id, reason, description }: Pick<Applied, 'id' | 'reason' | 'description'>): string {
  return reason || headlineOf(description?.statements) || id;
}

/** The environments in whose own layers something changes. */
export const environmentsOf = (items: readonly Item[]): string[] => [...new Set(items.flatMap(({ layer }) => /^environment\/(.*)/.exec(layer?.place ?? '')?.[1] ?? []))];
