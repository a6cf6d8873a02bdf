// The plan of a change: the effects, grouped by environments with the same differences, and the conditions.

import type { Description, Difference, Effect, Item, Plan, ReachedEnvironment, Statement, Unreached } from '../api/configuration';
import { nameOf } from '../api/configuration';
import { plural, time } from '../parts/format';

export interface EffectGroup {
  document: string;
  targets: string[];
  differences: Difference[];
}

/** `prod, region eu` or `the defaults`. */
export function targetText({ environment, region, labels }: Pick<Effect, 'environment' | 'region' | 'labels'>): string {
  const parts = [environment, region && `region ${region}`, labels].filter(Boolean);
  return parts.length > 0 ? parts.join(', ') : 'the defaults';
}

export function groupEffects(effects: readonly Effect[]): EffectGroup[] {
  const groups = new Map<string, EffectGroup>();
  for (const effect of effects) {
    const document = nameOf(effect);
    const key = JSON.stringify([document, effect.differences]);
    const group = groups.get(key) ?? { document, targets: [], differences: effect.differences };
    group.targets.push(effect.revision_label ? `${targetText(effect)} on label ${effect.revision_label}` : targetText(effect));
    groups.set(key, group);
  }
  return [...groups.values()];
}

/** Whether a change of an environment must wait. */
export const isGuarded = ({ approvals_needed: needed, frozen }: ReachedEnvironment): boolean => needed > 0 || frozen;

/** The path of the difference that compares the file of a layer by line. It is there if comments or the notation have changed. */
export const FILE = '(file)';
export const fileLinesOf = ({ differences }: Item): Difference['lines'] => differences.find(({ path }) => path === FILE)?.lines ?? [];

/** Whether a statement is the one sentence about an edit. Members of earlier versions send no roles. */
export const isMain = ({ role }: Statement): boolean => !role;

/** Whether a statement says which users the edit before it affects. */
export const isExample = ({ role }: Statement): boolean => role === 'example';

/** Whether a statement is about a flag, one of its rules, or its users. */
export const isAboutFlag = ({ subject }: Statement): boolean => ['flag', 'rule', 'rollout', 'users'].includes(subject);

/** Whether the sentences of a plan contain all new values. They leave out long ones, comments, and the content of new objects. */
export function isFullyDescribed({ description, effects, items }: Plan): boolean {
  const hasValue = ({ subject, action, before, after }: Statement) =>
    ['secret', 'users'].includes(subject) || !['created', 'changed'].includes(action) || (after !== '' && after !== before && !/(…|\.\.\.)$/.test(after));
  // The sentences about a flag name its variants, which is enough only if `on` is true, `off` is false, and disabling it serves `off`.
  const isUnusual = ({ path, after }: Difference) =>
    after !== undefined && /^\/flags\/[^/]+\/(variants|users|requires|off)/.test(path) && !/\/(variants\/on true|variants\/off false|off "off")$/.test(`${path} ${after}`);
  if (!description || description.omitted > 0 || items.some((item) => fileLinesOf(item).length > 0)) return false;
  // The sentence about a schema has only its version.
  if (description.statements.some(({ subject }) => subject === 'schema')) return false;
  return description.statements.every(hasValue) && !effects.some(({ differences }) => differences.some(isUnusual));
}

/** A condition for applying a change. */
export interface Need {
  text: string;
  isMet: boolean;
  /** Set if it is about approvals. */
  approvals?: { environment: string; missing: number };
}

/** The conditions of a change, also those that are met. */
export function needsOf({ conditions, needs }: Plan, now: number): Need[] {
  // During an upgrade, a member of an earlier version can answer. It only lists them as text.
  if (!conditions) return needs.map((text) => ({ text, isMet: false }));
  const { approvals, freezes, not_before_unix_ms: earliest } = conditions;
  return [
    ...approvals.map(({ environment, needed, given }) => ({
      text: `${plural(needed, 'approval')} by others for environment ${environment}, has ${given}`,
      isMet: given >= needed,
      approvals: { environment, missing: needed - given },
    })),
    ...freezes.map(({ window, remaining_seconds: seconds }) => ({ text: `the end of freeze window ${window}, in ${seconds} s`, isMet: false })),
    ...(earliest > 0 ? [{ text: `not before ${time(earliest)}`, isMet: now >= earliest }] : []),
  ];
}

/** Whether an approval is missing. */
export const needsApproval = ({ conditions }: Plan): boolean => !!conditions?.approvals.some(({ needed, given }) => given < needed);

/** Missing conditions in one line: `1 approval for prod, prod-eu`. */
export function missingText(needs: readonly Need[]): string {
  const environments = new Map<number, string[]>();
  const others: string[] = [];
  for (const { text, approvals } of needs) {
    if (approvals) environments.set(approvals.missing, [...(environments.get(approvals.missing) ?? []), approvals.environment]);
    else others.push(text);
  }
  const named = [...environments].map(([missing, all]) => `${plural(missing, 'approval')} for ${all.slice(0, 3).join(', ')}${all.length > 3 ? ` and ${all.length - 3} more` : ''}`);
  return [...named, ...others].join('; ');
}

/** How many instances a change reaches. Instances report what they use, also without an open connection. */
export function instancesOf(plan: Plan): number {
  const reported = new Map<string, number>();
  for (const one of plan.running) reported.set(nameOf(one), (reported.get(nameOf(one)) ?? 0) + one.instances);
  return Math.max(plan.instances_count, ...reported.values());
}

/** The context in which a form says, by the kind of a hint, what to do there instead of running its command. */
export const REMEDIES = Symbol('remedies');

/** The hints to show. Notes repeat `unreached` and `warnings`, and `unreached` has a button for a child with its own switch. */
export function hintsOf(description: Description | undefined, unreached: readonly Unreached[] = []): Description['hints'] {
  const hasSwitch = unreached.some(({ path }) => /^\/flags\/[^/]+\/enabled$/.test(path));
  return (description?.hints ?? []).filter(({ kind }) => kind !== 'note' && !(hasSwitch && kind === 'own-switch'));
}
