// Configuration documents, environments and changes.

import type { RawJson } from './json';
import { get, path, post, Problem, TOO_SLOW } from './request';

export interface Layer {
  /** Empty for all applications. */
  application: string;
  document: string;
  /** `defaults`, `profile/NAME`, `environment/NAME`, `region/NAME` or `labels/NAME=VALUE,..`. */
  place: string;
}

export interface Stamp {
  revision: number;
  who: string;
  unix_ms: number;
  change: string;
}

/** The value of a leaf in one layer. */
export interface Said {
  layer: Layer;
  path: string;
  /** JSON; empty if the user may not see it. */
  value: string;
  stamp: Stamp | null;
  /** Whether it is part of the effective value. */
  counts: boolean;
}

export interface Leaf {
  path: string;
  /** JSON; absent if a layer removed it. */
  value?: string;
  /** The reference that the value was resolved from. */
  reference: string;
  /** Lowest layer first. */
  said: Said[];
}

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

export interface Listed {
  layer: Layer;
  stamp: Stamp | null;
}

export interface Application {
  name: string;
  state: { profiles: string[]; description: string } | null;
  revision: number;
}

export interface Environment {
  name: string;
  state: { parent: string; profiles: string[]; approvals: number; description: string } | null;
  revision: number;
  stamp: Stamp | null;
}

export interface Freeze {
  name: string;
  state: { environment: string; from_unix_ms: number; until_unix_ms: number; reason: string } | null;
}

export interface Difference {
  path: string;
  before?: string;
  after?: string;
  /** The complete difference, unless both values are short. */
  lines?: { mark: string; text: string }[];
}

export interface Item {
  what: string;
  layer: Layer | null;
  differences: Difference[];
}

export interface Effect {
  application: string;
  document: string;
  environment: string;
  region: string;
  labels: string;
  differences: Difference[];
}

export interface Violation {
  document: string;
  target: string;
  path: string;
  layer: string;
  rule: string;
  value: string;
}

export interface Approval {
  who: string;
  who_name?: string;
  unix_ms: number;
}

/** What the instances of a document use now. */
export interface Running {
  application: string;
  document: string;
  environment: string;
  revision: number;
  instances: number;
  current: number;
}

/** A comment on a waiting change, or the reason for declining it. */
export interface Remark {
  who: string;
  who_name?: string;
  unix_ms: number;
  text: string;
  declined: boolean;
  /** Whether it does not prevent the change any more. */
  settled: boolean;
}

/** An environment in which a change alters something. */
export interface ReachedEnvironment {
  name: string;
  approvals_needed: number;
  frozen: boolean;
}

export interface SecretVersion {
  name: string;
  version: number;
}

/** An edited value that some environments do not get. */
export interface Unreached {
  path: string;
  /** The layer that overrides it. */
  layer: Layer | null;
  text: string;
}

export interface Plan {
  id: string;
  hash: string;
  /** Of a waiting change and of this effect. */
  effect_hash?: string;
  /** Protected and frozen ones first. */
  environments?: ReachedEnvironment[];
  secrets?: { name: string; environment: string; before: SecretVersion | null; after: SecretVersion | null }[];
  unreached?: Unreached[];
  /** What disappears or becomes empty. */
  warnings?: string[];
  items: Item[];
  effects: Effect[];
  checked: number;
  violations: Violation[];
  needs: string[];
  moved: string[];
  author: string;
  author_name?: string;
  approvals: Approval[];
  reason: string;
  ticket: string;
  instances: { application: string; document: string; environment: string; who: string; address: string; member: string }[];
  instances_count: number;
  running: Running[];
  unheard: string[];
  effects_hidden: number;
  /** Changes whose rollouts would be aborted. */
  aborts_rollouts: string[];
  /** Why a waiting change cannot take effect, or which approvals do not count any more. */
  problems?: string[];
  /** Segments whose stored keys would be replaced. */
  replaced_keys?: { layer: Layer | null; segment: string; count: number; added: number; removed: number }[];
  /** Who would be on call in changed schedules. Empty names mean nobody. */
  on_call?: { application: string; environment: string; schedule: string; user_now: string; user: string }[];
  /** What others have said about a waiting change. */
  remarks?: Remark[];
  /** Flags for which recently seen users would get another variant. */
  reassigned: { application: string; environment: string; flag: string; changed: number; users: number }[];
}

export interface Waiting {
  id: string;
  author: string;
  author_name?: string;
  unix_ms: number;
  reason: string;
  ticket: string;
  approvals: Approval[];
  hash: string;
  not_before_unix_ms: number;
  /** Absent in answers of older members. */
  remarks?: Remark[];
  /** Null if it was not requested, or the user may not see it. */
  plan: Plan | null;
}

/** An applied change. */
export interface Applied {
  id: string;
  author: string;
  author_name?: string;
  applied_by: string;
  applied_by_name?: string;
  unix_ms: number;
  revision: number;
  reason: string;
  ticket: string;
  approvals: Approval[];
  bypassed: string[];
  /** The exception from approvals and freeze windows that it has used. */
  exception?: string;
  review?: { who: string; who_name?: string; unix_ms: number; text: string } | null;
  items: Item[];
}

/** One edit of a change, as the API describes it. */
export type Edit =
  | { set_content: { layer: Layer; base?: number } & ({ document: RawJson } | { yaml: string } | { toml: string }) }
  | { set_flat_content: { layer: Layer; base?: number } & ({ properties: string } | { env: string }) }
  | { remove_content: { layer: Layer; base?: number } }
  | { set_path: { layer: Layer; path: string; value: RawJson } }
  | { unset_path: { layer: Layer; path: string } }
  | { set_secret: { name: string; value: string; expected_version?: number } }
  | { revert: string }
  | { restore: { revision: number; application?: string } }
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
  return (await get<{ applications: Application[] }>('/v1/applications', { signal })).applications;
}

export async function readEnvironments(signal: AbortSignal): Promise<Environment[]> {
  return (await get<{ environments: Environment[] }>('/v1/environments', { signal })).environments;
}

export async function readFreezes(signal: AbortSignal): Promise<Freeze[]> {
  return (await get<{ freezes: Freeze[] }>('/v1/freezes', { signal })).freezes;
}

/** A name of a revision. */
export interface Label {
  name: string;
  revision: number;
}

export async function readLabels(signal: AbortSignal): Promise<Label[]> {
  return (await get<{ labels: Label[] }>('/v1/labels', { signal })).labels;
}

/** The layers with content that an application can use. */
export async function readLayers(application: string, signal: AbortSignal): Promise<Listed[]> {
  const address = path`/v1/applications/${application || ALL}/documents`;
  return (await get<{ layers: Listed[] }>(address, { signal })).layers;
}

/** A document with its layers. */
export interface Document {
  application: string;
  document: string;
  /** That of the application. */
  description: string;
  layers: Listed[];
}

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
    const page = await get<{ documents: Document[]; next: string }>('/v1/documents', { query: { ...query, limit, after: after || undefined }, signal });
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
export function plan(edits: RawJson, signal: AbortSignal): Promise<Plan> {
  return post('/v1/plan', { edits }, { signal });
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
  return (await get<{ changes: Waiting[] }>('/v1/waiting', { query: { plans: plans || undefined }, signal })).changes;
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
  return (await get<{ changes: Applied[] }>('/v1/changes', { query: { ...query }, signal })).changes;
}

export async function readApplied(id: string, signal: AbortSignal): Promise<Applied | undefined> {
  return (await get<{ changes: Applied[] }>(path`/v1/changes/${id}`, { signal })).changes[0];
}
