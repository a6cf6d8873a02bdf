// Approving, declining and applying a waiting change.

import { objectionsOf } from '../../api/approval';
import { hashOf, type Plan, readWaitingPlan } from '../../api/configuration';
import { connection } from '../../api/connection.svelte';
import { path, Problem, send } from '../../api/request';
import { needsOf } from '../../configuration/effects';

/** Whether a change can be applied now. */
export function isReady(plan: Plan, now: number): boolean {
  return plan.moved.length + plan.violations.length + objectionsOf(plan).length === 0 && needsOf(plan, now).every((need) => need.isMet);
}

/** Anonymous callers cannot approve or decline. Without authentication, the console therefore names itself, as `--as` does. */
const OWN_NAME = 'console';
export const reviewer = (): string => (connection.access.state === 'signed-in' ? connection.access.actor : `as:${OWN_NAME}`);
export const reviewerHeaders = (): Record<string, string> => (connection.access.state === 'open' ? { 'Meridian-As': OWN_NAME } : {});

export type Decision = 'approve' | 'apply' | 'rebase' | 'withdraw';

/** The page may have missed the event of a replacement, and the member checks the hash only for approving and declining. */
export async function requireUnchanged(id: string, seen: string): Promise<void> {
  const present = await readWaitingPlan(id, new AbortController().signal);
  if (hashOf(present) === seen) return;
  throw new Problem({ status: 409, code: 'CHANGE_REPLACED', message: 'Nothing was done, because the change or its effect is different now.' });
}

/** `seen` is the hash of the version that the page has displayed. */
export async function decide(id: string, decision: Decision, seen: string): Promise<void> {
  const address = path`/v1/waiting/${id}`;
  if (decision === 'approve') {
    await send('POST', `${address}/approve`, { query: { hash: seen }, headers: reviewerHeaders() });
    return;
  }

  await requireUnchanged(id, seen);
  await (decision === 'withdraw' ? send('DELETE', address) : send('POST', `${address}/${decision}`));
}
