// A missing permission in words: `read on config:environment/prod/checkout/limits` is "You may not read checkout/limits in prod."

import { scopeOf } from '../api/holders.svelte';
import type { Scope } from '../api/may.svelte';
import type { ProblemBody } from '../hub/protocol';

export interface Missing {
  text: string;
  /** Those who manage access to it can give the permission; without a scope, those who manage all access. */
  scope?: Scope;
}

const VERBS: Record<string, string> = {
  read: 'read',
  read_meta: 'see',
  read_masked: 'see',
  list: 'list',
  write: 'change',
  delete: 'delete',
  propose: 'propose changes of',
  approve: 'approve changes of',
  apply: 'apply changes of',
  bypass: 'skip the approvals of',
  rollback: 'restore',
  evaluate: 'test the flags of',
  reveal: 'see the value of',
  watch: 'follow',
};
const AREAS: [RegExp, string][] = [
  [/^cluster\.tenants$/, 'the list of tenants'],
  [/^(cluster|backup)\./, 'the cluster'],
  [/^(policy|auth)\./, 'users and permissions'],
  [/^audit\./, 'the audit trail'],
  [/^compliance\./, 'the results of compliance controls'],
  [/^tenant\./, 'the tenant'],
];

/** `environment/prod/checkout/limits` as people say it. */
function objectOf(path: string): string {
  const [kind = '', ...rest] = path.split('/').filter(Boolean);
  if (kind === 'secret') return `the secret ${rest.slice(rest[0] === 'environment' ? 2 : 1).join('/')}`;
  if (kind === 'incident' && rest.length === 0) return 'incidents';
  if (kind === 'defaults') return rest.length > 0 ? `${rest.join('/')} for all environments` : 'the defaults';
  if (kind === 'environment' || kind === 'profile' || kind === 'region') {
    const [name = '', ...document] = rest;
    const place = kind === 'environment' ? name : `the ${kind} ${name}`;
    return document.length > 0 ? `${document.join('/')} in ${place}` : place || 'all environments';
  }
  return rest.length > 0 ? `the ${kind} ${rest.join('/')}` : path;
}

/** The permission that a rejected request lacks; `undefined` if it was rejected for another reason. */
export function forbidden({ details }: ProblemBody): Missing | undefined {
  const [verb, space, keys] = ['permission', 'space', 'keys'].map((name) => details?.[name]?.[0]);
  if (!verb) return undefined;
  const area = AREAS.find(([pattern]) => pattern.test(verb));
  if (area) return { text: `You may not ${/\.(read|verify|tenants)$/.test(verb) ? 'see' : 'change'} ${area[1]}.` };
  const action = VERBS[verb] ?? verb;
  if (space === 'config' && keys && !keys.includes('..')) return { text: `You may not ${action} ${objectOf(keys)}.`, scope: scopeOf(keys) };
  const object = space === 'config' ? 'configuration' : space === 'raw' ? `keys${keys ? ` like ${keys}` : ''}` : 'this';
  return { text: `You may not ${action} ${object}.` };
}
