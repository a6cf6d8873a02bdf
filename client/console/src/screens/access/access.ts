// Roles, grants and subjects as the API describes them.

import type { Api } from '../../api/description';
import type { Scope } from '../../api/may.svelte';
import { post } from '../../api/request';
import { command } from '../../parts/command';
import { time } from '../../parts/format';
import { scopeKindOf, scopeText, scopeWords } from './scope';

/** Also one that is being typed, whose verbs only the server checks. */
export type Grant = Omit<Api['Grant'], 'verbs' | 'scope'> & { verbs: string[]; scope?: Scope };
export type Role = Omit<Api['AccessRole'], 'grants'> & { grants: Grant[] };
export type Assignment = Api['Assignment'];
export type Subject = Api['Subject'];
export type User = Api['User'];
export type Token = Api['Token'];

const KINDS: Record<string, Subject['kind']> = {
  user: 'SUBJECT_KIND_USER',
  certificate: 'SUBJECT_KIND_CERTIFICATE',
  jwt: 'SUBJECT_KIND_JWT',
  group: 'SUBJECT_KIND_GROUP',
  token: 'SUBJECT_KIND_TOKEN',
};

/** A subject as people write it: `ann` is a user, everything else begins with its kind. */
export function subjectOf(text: string): Subject {
  if (text.startsWith('spiffe://')) return { kind: 'SUBJECT_KIND_CERTIFICATE', name: text };
  const [, kind = '', name = ''] = /^([a-z]+):(.*)$/s.exec(text) ?? [];
  return KINDS[kind] ? { kind: KINDS[kind], name } : { kind: 'SUBJECT_KIND_USER', name: text };
}

export const subjectText = (text: string): string => text.replace(/^user:/, '');

/** A subject as people and the command line write it. */
export function nameOf({ kind, name }: Subject): string {
  if (kind === 'SUBJECT_KIND_USER') return name.includes(':') ? `user:${name}` : name;
  if (name.startsWith('spiffe://')) return name;
  return `${kind.replace('SUBJECT_KIND_', '').toLowerCase()}:${name}`;
}

export function assignmentText({ role, scope, not_after_unix_ms: until }: Assignment): string {
  const limits = [scope ? `for ${scopeText(scope)}` : '', until ? `until ${time(until)}` : ''].filter(Boolean);
  return limits.length > 0 ? `${role} ${limits.join(', ')}` : role;
}

/** A grant that is being typed. */
export interface GrantDraft {
  effect: Grant['effect'];
  kind: string;
  place: string;
  verbs: string[];
}

export const NO_GRANT: GrantDraft = { effect: 'EFFECT_ALLOW', kind: 'config', place: '', verbs: [] };

/** The typed grant; `undefined` while it is not complete. */
export function grantOf({ effect, kind, place, verbs }: GrantDraft): Grant | undefined {
  const chosen = scopeKindOf(kind);
  const known = verbs.filter((verb) => chosen.verbs.includes(verb));
  const isPlaceMissing = !!chosen.place && !chosen.isOptional && !place;
  if (known.length === 0 || isPlaceMissing) return undefined;
  return { number: 0, effect, verbs: known, scope: chosen.scope(place) };
}

/** The command that adds a grant to a role. */
export function grantCommand(role: string, grant: Grant | undefined): string {
  if (!grant) return command('access', 'grant', 'add', role);
  const denies = grant.effect === 'EFFECT_DENY' ? ['--deny'] : [];
  return command('access', 'grant', 'add', role, grant.verbs.join(','), ...scopeWords(grant.scope), ...denies);
}

/** The maximum number of entries in a page of a list. */
export const ENTRIES_MAX = 1_000;

/** A page of one of the lists of the access service. */
export interface ListPage<T> {
  entries: T[];
  /** The start of the next page, in base64; empty on the last page. */
  next: string;
}

/** Reads the page of a list that begins after an entry; empty for the first page. `text`: only entries whose names contain it. */
export async function readPage<T>(path: string, field: string, { after = '', text = '' }: { after?: string; text?: string }, signal: AbortSignal): Promise<ListPage<T>> {
  // Older members reject fields that they do not know.
  const answer = await post<Record<string, unknown>>(path, { page: { after, text: text || undefined, limit: ENTRIES_MAX } }, { signal });
  return { entries: answer[field] as T[], next: (answer.next as string) ?? '' };
}

/** The entries of all pages of a list. */
export async function readAll<T>(path: string, field: string, signal: AbortSignal): Promise<T[]> {
  const all: T[] = [];
  let after = '';
  do {
    const page = await readPage<T>(path, field, { after }, signal);
    all.push(...page.entries);
    after = page.next;
  } while (after);
  return all;
}
