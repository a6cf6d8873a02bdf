// The views of one key: their addresses, and the commands that show the same.

import { readable, toParameter, toText } from '../../api/bytes';
import { command, option, program } from '../../parts/command';
import { type Parameters, router } from '../../router.svelte';

/** The address of a key beside the present list; without a key, that of the list alone. The view of another key is not kept. */
export function keyAddress(name: string | undefined, view: Parameters = {}): string {
  return router.to('keys', { prefix: router.get('prefix'), search: router.get('search'), key: name && toParameter(name), ...view });
}

/** A `kv` command about a key or prefix; `undefined` if the name is shown with escapes, because that text names another key. */
export function kvCommand(verb: string, name: string, ...options: (string | undefined)[]): string | undefined {
  const text = readable(name);
  if (text !== toText(name)) return undefined;
  return text.startsWith('-') ? `${command('kv', verb, ...options)} ${program('--', text)}` : command('kv', verb, text, ...options);
}

export function keyCommand(name: string): string | undefined {
  if (router.get('view') === 'history') return kvCommand('history', name);
  return kvCommand('get', name, ...option('rev', router.get('at')));
}
