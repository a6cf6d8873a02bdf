// Secrets as the API describes them, without their values.

import { fromBase64, toText } from '../../api/bytes';
import { on, type Question } from '../../api/may.svelte';
import { post } from '../../api/request';
import { command, option } from '../../parts/command';

export interface Version {
  number: number;
  created_unix_ms: number;
  /** CURRENT, PENDING, PREVIOUS or empty. */
  label: string;
}

export interface Secret {
  name: string;
  versions: Version[];
  changed_by: string;
  changed_unix_ms: number;
}

export const currentOf = ({ versions }: Secret): Version | undefined => versions.find((one) => one.label === 'CURRENT');

/** The API writes `app/name@environment`, the command line `app/name --env environment`. */
function parts(name: string): [string, string] {
  const [secret = '', environment = ''] = name.split('@');
  return [secret, environment];
}

export function secretCommand(verb: string, name: string, ...more: string[]): string {
  const [secret, environment] = parts(name);
  return command('secret', verb, secret, ...more, ...option('env', environment));
}

/** What the user may do with a secret. */
export function questions(name: string): Record<'write' | 'delete' | 'reveal' | 'rotate', Question> {
  const [secret, environment] = parts(name);
  const place = environment ? `environment/${environment}` : 'defaults';
  const path = `secret/${place}/${secret}`;
  return { write: on('write', path), delete: on('delete', path), reveal: on('reveal', path), rotate: on('rotation.run', path) };
}

/** Reads a value. Each call is recorded in the audit trail. */
export async function reveal(name: string, version: number): Promise<string> {
  const { value } = await post<{ value: string }>('/v1/secrets/get', { name, version }, { isRead: true });
  return toText(fromBase64(value)) ?? value;
}
