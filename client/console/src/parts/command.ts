// The `meridian` command that does the same as a screen.

import type { Target } from '../api/configuration';
import { DEFAULT_TENANT, router } from '../router.svelte';

/** Quotes a word for a POSIX shell, if necessary. */
function quote(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

/** The command line of another program. */
export const program = (...words: string[]): string => words.map(quote).join(' ');

/** A command line. `undefined` words are left out, and the tenant is added. */
export function command(...words: (string | undefined)[]): string {
  return router.tenant === DEFAULT_TENANT ? clusterCommand(...words) : tenantCommand(...words);
}

/** For commands that apply to the cluster unless they name a tenant. */
export function tenantCommand(...words: (string | undefined)[]): string {
  return clusterCommand(...words, '--tenant', router.tenant);
}

export function clusterCommand(...words: (string | undefined)[]): string {
  const given = words.filter((word) => word !== undefined);
  return program('meridian', ...given);
}

/** The options that select the environment, the region and the labels of an effective document. */
export function targetOptions({ environment = '', region = '', labels = '' }: Target): string[] {
  return [...option('env', environment), ...option('region', region), ...labels.split(',').flatMap((label) => option('label', label))];
}

/** `--name value`, if there is a value. */
export function option(name: string, value: string): string[] {
  return value ? [`--${name}`, value] : [];
}
