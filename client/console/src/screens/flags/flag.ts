// Definitions of flags, as in the documents `flags`.

import { readExplained, type Stamp } from '../../api/configuration';
import type { Api } from '../../api/description';
import { read } from '../../api/json';
import { get, path, Problem, send } from '../../api/request';

export interface Rule {
  name: string;
  if?: unknown;
  serve?: string;
  split?: [string, number][];
  logic?: unknown;
  percent?: number;
  ramp?: { at: string; percent: number }[];
  enabled?: boolean;
}

export interface Flag {
  variants: Record<string, unknown>;
  default?: string;
  off?: string;
  enabled?: boolean;
  killed?: boolean;
  /** Other flags that must have one of these variants. */
  requires?: { flag: string; variants: string[] }[];
  rules?: Rule[];
  users?: Record<string, string>;
  description?: string;
  owner?: string;
  expires?: string;
  metadata?: Record<string, unknown>;
}

/** A named set of users. */
export interface Segment {
  description?: string;
  by?: string;
  include?: string[];
  exclude?: string[];
  /** `1000 keys, sha256:..`: keys that are stored outside of the definitions. */
  keys?: string;
  if?: unknown;
}

/** The document `flags` of an application. */
export interface Definitions {
  flags: Record<string, Flag>;
  segments: Record<string, Segment>;
  /** The revision of the tenant at which it was read; zero if there is no such document. */
  revision: number;
}

export async function readDefinitions(application: string, environment: string, signal: AbortSignal): Promise<Definitions> {
  try {
    // Otherwise one secret in one flag would hide all flags from users without `reveal`.
    const headers = { 'Meridian-Masks': 'true' };
    const response = await send('GET', path`/v1/config/${application}/flags`, { query: { environment }, headers, signal });
    const found = read(await response.text()) as Partial<Definitions>;
    return { flags: found.flags ?? {}, segments: found.segments ?? {}, revision: Number(response.headers.get('Meridian-Read-Revision')) };
  } catch (error) {
    // The document can exist in some environments only.
    if (error instanceof Problem && error.status === 404) return { flags: {}, segments: {}, revision: 0 };
    throw error;
  }
}

/** The evaluations of a flag. */
export type Usage = Api['FlagUsage'];
export type UsageList = Api['ListFlagUsageResponse'];

export function readUsage(application: string, environment: string, signal: AbortSignal): Promise<UsageList> {
  return get(path`/v1/applications/${application}/flag-usage`, { query: { environment }, signal });
}

/** When each flag was evaluated last in one of some environments. */
export interface LastUse {
  last: Map<string, number>;
  /** The evaluations of each flag in the last two weeks at most. */
  counts: Map<string, number>;
  /** The start of the counts. */
  sinceMs: number;
  /** Whether the evaluations of all environments and programs are known. */
  isComplete: boolean;
  /** Whether this has been so for long enough to call a flag unused. */
  isCertain: boolean;
}

/** The usage is requested for each environment. */
export const USAGE_ENVIRONMENTS_MAX = 50;

/** Nothing, if the user may not see the usage. */
async function readVisibleUsage(application: string, environment: string, signal: AbortSignal): Promise<UsageList[]> {
  try {
    return [await readUsage(application, environment, signal)];
  } catch (error) {
    if (error instanceof Problem && error.status === 403) return [];
    throw error;
  }
}

/** `undefined` if the user may not see the usage of any of them. `all` is the number of all environments, with the defaults. */
export async function readLastUse(application: string, environments: readonly string[], signal: AbortSignal, all = environments.length): Promise<LastUse | undefined> {
  const some = environments.slice(0, USAGE_ENVIRONMENTS_MAX);
  const lists = (await Promise.all(some.map((environment) => readVisibleUsage(application, environment, signal)))).flat();
  if (lists.length === 0) return undefined;
  const [last, counts] = [new Map<string, number>(), new Map<string, number>()];
  for (const { flag, last_unix_ms: at, variants } of lists.flatMap((list) => list.flags)) {
    last.set(flag, Math.max(at, last.get(flag) ?? 0));
    counts.set(flag, variants.reduce((sum, one) => sum + one.count, counts.get(flag) ?? 0));
  }
  const begin = Date.now() - UNUSED_MS;
  const recorded = lists.filter((one) => one.since_unix_ms > 0);
  const isComplete = lists.length === all && lists.every((one) => !(one.all_unix_ms > begin));
  return {
    last,
    counts,
    sinceMs: Math.max(0, ...lists.map((list) => list.counted_unix_ms)),
    isComplete,
    isCertain: isComplete && recorded.length > 0 && recorded.every((one) => one.since_unix_ms <= begin),
  };
}

/** What a user gets, and the steps that lead to it. */
export interface Explanation {
  flag: string;
  variant: string | null;
  value: unknown;
  reason: string;
  steps: { subject: string; decision: 'decides' | 'continues'; because: string; explanation?: Explanation }[];
}

/** The path of a flag, or of a part of it, in the definitions. */
export function pathOf(...names: string[]): string {
  return ['/flags', ...names.map((name) => name.replaceAll('~', '~0').replaceAll('/', '~1'))].join('/');
}

export const segmentPathOf = (name: string): string => pathOf(name).replace('/flags', '/segments');

/** Every rule needs an identifier, so the console and imports generate one. The member recognizes the same form. */
export const isNamed = ({ name }: Pick<Rule, 'name'>): boolean => !/^rule-\d+$/.test(name);

export const isDisabled = ({ enabled, killed }: Flag): boolean => killed === true || enabled === false;

/** Whether a switch would leave the flag as it is. */
export const isSwitched = (flag: Flag, enables: boolean, everywhere: boolean): boolean => (everywhere ? flag.killed === true : isDisabled(flag)) !== enables;

/** Who has disabled a flag, and when. */
export async function readSwitcher(application: string, environment: string, name: string, flag: Pick<Flag, 'killed'>, signal: AbortSignal): Promise<Stamp | undefined> {
  const find = pathOf(name, flag.killed ? 'killed' : 'enabled');
  const { leaves } = await readExplained(application, 'flags', { environment }, signal, { find });
  return leaves.find((leaf) => leaf.path === find)?.said.findLast((said) => said.counts)?.stamp ?? undefined;
}

/** The environments in which a flag is enabled, among the first ones that the user may read. */
export async function readStillEnabled(application: string, name: string, environments: readonly string[], signal: AbortSignal): Promise<string[]> {
  const some = environments.slice(0, USAGE_ENVIRONMENTS_MAX);
  const all = await Promise.allSettled(some.map(async (one) => (await readDefinitions(application, one, signal)).flags[name]));
  return some.filter((_, place) => all[place]?.status === 'fulfilled' && !!all[place].value && !isDisabled(all[place].value));
}

const percentage = new Intl.NumberFormat('en', { maximumFractionDigits: 2 });
export const percent = (share: number): string => `${percentage.format(100 * share)} %`;

/** The share of the units to which a rule applies now, from 0 to 1. */
export function reachOf({ percent, ramp }: Rule, now: number): number {
  const step = ramp?.findLast((one) => new Date(one.at).getTime() <= now);
  return (ramp ? (step?.percent ?? 0) : (percent ?? 100)) / 100;
}

/** The variants of a rule, each with its share of all units for which the condition of the rule holds. */
export function splitOf(rule: Rule, now: number): { variant: string; share: number }[] {
  const reach = reachOf(rule, now);
  const total = (rule.split ?? []).reduce((sum, [, weight]) => sum + weight, 0) || 1;
  if (rule.serve !== undefined) return [{ variant: rule.serve, share: reach }];
  return (rule.split ?? []).map(([variant, weight]) => ({ variant, share: (reach * weight) / total }));
}

/** The next step of a ramp. */
export const nextStep = ({ ramp }: Rule, now: number): { at: string; percent: number } | undefined =>
  ramp?.find((one) => new Date(one.at).getTime() > now);

/** The name of the rule that `meridian flag rollout` changes. */
const ROLLOUT = 'rollout';

/** The variant and the share of the rule for a rollout. */
export function rolloutOf(flag: Flag): { variant: string; percent: string } {
  const rule = flag.rules?.find((one) => one.name === ROLLOUT);
  const on = Object.entries(flag.variants).find(([, value]) => value === true);
  return { variant: rule?.serve ?? on?.[0] ?? Object.keys(flag.variants)[0] ?? '', percent: String(rule?.percent ?? '') };
}

/** Whether a variant means that a user does not get the feature. Without a variant, services use the default in their code. */
export function isOffVariant({ variants, off }: Flag, variant: string | undefined): boolean {
  if (variant === undefined || !Object.hasOwn(variants, variant)) return true;
  const value = variants[variant];
  return typeof value === 'boolean' ? !value : variant === off || variant === 'off';
}

/** Whether a rule decides for all users who reach it. */
const isFinal = (rule: Rule): boolean => rule.enabled !== false && rule.if === undefined && !rule.ramp && (rule.percent ?? 100) === 100;

/** Whether the definition gives the feature to some users while the flag is enabled. Conditions are assumed to match somebody. */
export function hasAudience(flag: Flag): boolean {
  const isOn = (variant: string | undefined) => !isOffVariant(flag, variant);
  if (Object.values(flag.users ?? {}).some(isOn)) return true;

  for (const rule of flag.rules ?? []) {
    if (rule.enabled === false || rule.percent === 0) continue;
    if (rule.logic !== undefined || isOn(rule.serve) || rule.split?.some(([variant, weight]) => weight > 0 && isOn(variant))) return true;
    if (isFinal(rule)) return false;
  }
  return isOn(flag.default);
}

/** The rule that must serve a variant so that all remaining users get it. A rollout behind a rule for everybody would reach nobody. */
export const lastRuleOf = ({ rules }: Flag): string => rules?.find(isFinal)?.name ?? ROLLOUT;

/** What a rule serves, in words. */
export function served(rule: Rule, now = Date.now()): string {
  const shares = splitOf(rule, now);
  if (shares.length === 0) return 'the result of its logic';
  const [only] = shares;
  if (shares.length === 1 && only?.share === 1) return only.variant;
  return shares.map((one) => `${one.variant} ${percent(one.share)}`).join(', ');
}

/** Whether the tokens of web pages get its results. */
export const isPublic = ({ metadata }: Flag): boolean => metadata?.public === true;

/** Whether users get `true` while the flag is disabled. */
export const staysOn = ({ variants, off }: Flag): boolean => variants[off ?? ''] === true;

/** The states by which the list is filtered. */
export const STATES = ['on for everybody', 'on for some', 'off for everybody', 'disabled', 'expired', 'not evaluated for 30 days'] as const;
/** A flag that no program asks for can be removed. */
export const UNUSED: (typeof STATES)[number] = 'not evaluated for 30 days';
export const UNUSED_MS = 30 * 86_400_000;

export const isExpired = ({ expires }: Flag): boolean => !!expires && new Date(`${expires}T23:59:59Z`).getTime() < Date.now();

export type FlagChange = Api['FlagChange'];

/** Requests for one part of a history. The server examines a limited amount of changes for each. */
const HISTORY_PAGES_MAX = 20;

/** The changes of a flag, newest first; without a name, the changes that removed one. */
export async function readFlagHistory(application: string, flag: string, enough: number, signal: AbortSignal): Promise<{ changes: FlagChange[]; hasMore: boolean }> {
  const changes: FlagChange[] = [];
  let before = 0;
  for (let pages = 0; pages < HISTORY_PAGES_MAX && changes.length < enough && (pages === 0 || before > 0); pages += 1) {
    const page = await get<Api['FlagHistoryResponse']>(path`/v1/applications/${application}/flag-history`, { query: { flag, before: before || undefined }, signal });
    changes.push(...page.changes);
    before = page.next;
  }
  return { changes: changes.slice(0, enough), hasMore: before > 0 || changes.length > enough };
}
