// The views of one key: their addresses, and the commands that show the same.

import { readable, toParameter } from '../../api/bytes';
import { command, option } from '../../parts/command';
import { type Parameters, router } from '../../router.svelte';

/** The address of a key beside the present list; without a key, that of the list alone. The view of another key is not kept. */
export function keyAddress(name: string | undefined, view: Parameters = {}): string {
  return router.to('keys', { prefix: router.get('prefix'), search: router.get('search'), key: name && toParameter(name), ...view });
}

export function keyCommand(name: string): string {
  if (router.get('view') === 'history') return command('kv', 'history', readable(name));
  return command('kv', 'get', readable(name), ...option('rev', router.get('at')));
}
