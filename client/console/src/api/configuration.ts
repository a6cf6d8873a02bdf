// Configuration documents, environments and changes.

import type { Api } from './description';
import type { RawJson } from './json';
import { get, path, post, Problem, TOO_SLOW } from './request';

export type Layer = Api['ConfigLayer'];
export type Stamp = Api['ConfigStamp'];

/** The value of a leaf in one layer. */
export type Said = Api['ConfigSaid'];
export type Leaf = Api['ConfigLeaf'];

export interface Explained {
  revision: number;
  read_revision: number;
  layers: Layer[];
  leaves: Leaf[];
  /** The number of values, also of those that were not requested. */
  count: number;
}

/** The instance for which a document is resolved. */
export interface Target {
  environment?: string | undefined;
  region?: string | undefined;
  /** `NAME=VALUE,..` */
  labels?: string | undefined;
  /** A revision, a time or a label. */
  at?: string | undefined;
}

export type Listed = Api['ConfigListed'];
export type Application = Api['ListedApplication'];
export type Environment = Api['ListedEnvironment'];
export type Freeze = Api['ListedFreeze'];
export type Difference = Api['ChangeDifference'];
export type Item = Api['ChangeItem'];
export type Effect = Api['ChangeEffect'];
export type Violation = Api['ChangeViolation'];
export type Approval = Api['ChangeApproval'];

/** What the instances of a document use now. */
export type Running = Api['DocumentInstances'];

/** A comment on a waiting change, or the reason for declining it. */
export type Remark = Api['ChangeRemark'];

/** An environment in which a change alters something. */
export type ReachedEnvironment = Api['ReachedEnvironment'];

/** An edited value that some environments do not get. */
export type Unreached = Api['UnreachedValue'];
export type Plan = Api['PlanChangeResponse'];

/** The writes of a change for which the user has the permissions, as the member has decided. */
export const permittedBy = (plan: Plan | undefined): Api['PermittedActions'] => plan?.permitted ?? { apply: false, bypass: false, propose: false, approve: false };

export type Waiting = Api['WaitingChange'];

/** What a write does, in sentences. */
export type Description = Api['EffectDescription'];
export type Statement = Api['EffectStatement'];

/** An applied change. */
export type Applied = Api['DoneChange'];

/** What is copied or renamed. Empty places are all places. */
export interface Transfer {
  kind: 'document' | 'flag' | 'secret';
  from: string;
  to: string;
  from_place: string;
  to_place: string;
  replace: boolean;
}

/** The time of a waiting change that is applied as soon as it is approved. */
export const WHEN_APPROVED = 1;

/** The exception of a change that an accepted program has brought from a pull request. It is no emergency. */
export const REVIEWED_ELSEWHERE = 'reviewed-elsewhere';

/** One edit of a change, as the API describes it. */
export type Edit =
  | { set_content: { layer: Layer; base?: number } & ({ document: RawJson } | Partial<Record<'yaml' | 'json' | 'toml' | 'properties' | 'env' | 'text', string>>) }
  | { set_flat_content: { layer: Layer; base?: number } & ({ properties: string } | { env: string }) }
  | { remove_content: { layer: Layer; base?: number } }
  | { set_path: { layer: Layer; path: string; value: RawJson } }
  | { unset_path: { layer: Layer; path: string } }
  | { set_secret: { name: string; value: string; expected_version?: number } }
  | { revert: string }
  | { promote: { change: string; environment: string; from_environment: string; only: string[] } }
  | { copy: Transfer }
  | { rename: Transfer }
  | { restore: { revision: number; application?: string } }
  | { restore_part: { to: { revision: number; application: string }; document: string; environment: string } }
  | { set_environment: { name: string; state: Partial<NonNullable<Environment['state']>>; base?: number } }
  | { remove_environment: string }
  | { set_freeze: { name: string; state: NonNullable<Freeze['state']> } }
  | { remove_freeze: string }
  | { set_label: { name: string; revision: number } }
  | { remove_label: string }
  | { put_schema: { name: string; base?: number } & ({ document: RawJson } | { yaml: string }) }
  | { remove_schema: string }
  | { bind_schema: { layer: Layer; schema: string } }
  | { unbind_schema: Layer }
  | { set_application: { name: string; state: { profiles?: string[]; description?: string }; base?: number } };

/** How layers of all applications are written in addresses and paths. */
export const ALL = '*';

/** `application/document` as users write it. */
export function nameOf(layer: Pick<Layer, 'application' | 'document'>): string {
  return `${layer.application || ALL}/${layer.document}`;
}

/** The secret that an item of a change is about, as `application/name@environment`. */
export const secretOf = ({ what }: Item): string | undefined => /^secret (\S+)/.exec(what)?.[1];

/** The names in a JSON pointer. */
export function membersOf(pointer: string): string[] {
  return pointer.split('/').slice(1).map((member) => member.replaceAll('~1', '/').replaceAll('~0', '~'));
}

/** Some values of a document: the first ones, or those that contain a text. */
export interface Part {
  limit?: number;
  find?: string;
}

export async function readExplained(application: string, document: string, target: Target, signal: AbortSignal, part: Part = {}): Promise<Explained> {
  try {
    return await get(path`/v1/config/${application || ALL}/${document}/explain`, { query: { ...target, ...part }, signal });
  } catch (error) {
    if (!(error instanceof Problem) || error.code !== TOO_SLOW) throw error;
    // The same request would take as long again.
    throw new Problem({ status: 413, code: TOO_SLOW, message: 'This document needs more than 20 seconds.', hint: 'Type a part of a path or value to read fewer values.' });
  }
}

export async function readApplications(signal: AbortSignal): Promise<Application[]> {
  return (await get<Api['ListApplicationsResponse']>('/v1/applications', { signal })).applications;
}

/** The usual names of environments, in the order in which changes pass through them. */
const STAGES = [/^dev(elopment)?$/, /^test(ing)?$/, /^qa$/, /^integration$/, /^uat$/, /^stag(e|ing)$/, /^preprod$/, /^prod(uction)?$/];

/** The place of an environment on the way to production, such as that of `prod` for `prod-eu`. Other names come first, unless they are protected. */
export function stageOf({ name, state }: Environment): number {
  const words = name.toLowerCase().split(/[^a-z]+/);
  const stage = STAGES.findIndex((pattern) => words.some((word) => pattern.test(word)));
  return stage < 0 && state?.approvals ? STAGES.length : stage;
}

/** The environment to which changes of another one usually go next. `all` is sorted. */
export function nextStage(all: readonly Environment[], name: string): string | undefined {
  const from = all.find((one) => one.name === name);
  return from && stageOf(from) >= 0 ? all.find((one) => stageOf(one) > stageOf(from))?.name : undefined;
}

/** In the order of their stages, and then of their names. */
export async function readEnvironments(signal: AbortSignal): Promise<Environment[]> {
  const { environments } = await get<Api['ListEnvironmentsResponse']>('/v1/environments', { signal });
  return environments.sort((a, b) => stageOf(a) - stageOf(b));
}

export async function readFreezes(signal: AbortSignal): Promise<Freeze[]> {
  return (await get<Api['ListFreezesResponse']>('/v1/freezes', { signal })).freezes;
}

/** A name of a revision. */
export type Label = Api['ListedLabel'];

export async function readLabels(signal: AbortSignal): Promise<Label[]> {
  return (await get<Api['ListLabelsResponse']>('/v1/labels', { signal })).labels;
}

/** The layers with content that an application can use. */
export async function readLayers(application: string, signal: AbortSignal): Promise<Listed[]> {
  const address = path`/v1/applications/${application || ALL}/documents`;
  return (await get<{ layers: Listed[] }>(address, { signal })).layers;
}

/** A document with its layers. */
export type Document = Api['ListedDocument'];

interface DocumentQuery {
  /** Words of the names. */
  text?: string;
  /** The name of the documents in all applications. */
  document?: string;
  /** How many documents are enough. There can be more on the last page. */
  enough?: number;
}

/** Documents, those for all applications first. `isComplete` says whether there are no more. */
export async function findDocuments(signal: AbortSignal, { enough = Infinity, ...query }: DocumentQuery = {}): Promise<{ documents: Document[]; isComplete: boolean }> {
  const documents: Document[] = [];
  let after = '';
  do {
    const limit = enough === Infinity ? undefined : String(enough - documents.length);
    const page = await get<Api['FindDocumentsResponse']>('/v1/documents', { query: { ...query, limit, after: after || undefined }, signal });
    documents.push(...page.documents);
    after = page.next;
  } while (after && documents.length < enough);
  return { documents, isComplete: !after };
}

export async function readDocuments(signal: AbortSignal): Promise<Document[]> {
  return (await findDocuments(signal)).documents;
}

/** The applications with feature flags. */
export async function readFlagApplications(signal: AbortSignal): Promise<string[]> {
  const { documents } = await findDocuments(signal, { document: 'flags' });
  return documents.map((one) => one.application).filter(Boolean);
}

/** The effect of edits, which are given as JSON. */
export function plan(edits: RawJson, signal: AbortSignal, headers: Record<string, string> = {}): Promise<Plan> {
  return post('/v1/plan', { edits }, { signal, headers });
}

export function readWaitingPlan(id: string, signal: AbortSignal): Promise<Plan> {
  return get(path`/v1/waiting/${id}`, { signal });
}

/** The effect that an applied change had. */
export function readEffect(id: string, signal: AbortSignal): Promise<Plan> {
  return get(path`/v1/changes/${id}/effect`, { signal });
}

/** What a decision refers to: the change with the effect that the user has seen. */
export const hashOf = (plan: Plan): string => plan.effect_hash || plan.hash;

/** All waiting changes, the newest ones with their plans. */
export async function readWaiting(signal: AbortSignal, plans = 0): Promise<Waiting[]> {
  return (await get<Api['ListWaitingResponse']>('/v1/waiting', { query: { plans: plans || undefined }, signal })).changes;
}

export interface HistoryQuery {
  application?: string;
  document?: string;
  limit?: number;
  /** Only changes before this revision. */
  before?: number;
  /** Only changes that contain all of these words. */
  text?: string;
}

export async function readHistory(query: HistoryQuery, signal: AbortSignal): Promise<Applied[]> {
  return (await get<Api['ChangeHistoryResponse']>('/v1/changes', { query: { ...query }, signal })).changes;
}

interface TimelineQuery extends Omit<HistoryQuery, 'limit'> {
  /** Only what has reached this environment or its descendants. */
  environment?: string;
  /** Only what has reached environments that need approvals. */
  protected?: 'true';
  since_unix_ms?: number;
}

const TIMELINE_PAGE_MAX = 100;

/** Applied changes and writes of secrets with their descriptions, newest first. Pages can be empty, so at most `enough` are requested. */
export async function readTimeline(query: TimelineQuery, enough: number, signal: AbortSignal): Promise<{ changes: Applied[]; hasMore: boolean }> {
  const changes: Applied[] = [];
  let { before } = query;
  for (let pages = 0; pages < enough && changes.length < enough && before !== 0; pages += 1) {
    const limit = Math.min(enough - changes.length, TIMELINE_PAGE_MAX);
    const page = await get<Api['ChangeTimelineResponse']>('/v1/timeline', { query: { ...query, before, limit }, signal });
    changes.push(...page.changes);
    before = page.next;
  }
  return { changes, hasMore: before !== 0 };
}

export async function readApplied(id: string, signal: AbortSignal): Promise<Applied | undefined> {
  return (await get<Api['ChangeHistoryResponse']>(path`/v1/changes/${id}`, { signal })).changes[0];
}
