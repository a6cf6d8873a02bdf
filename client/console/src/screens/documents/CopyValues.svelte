<!-- Copies chosen values of one environment to another one. None is chosen at first: hosts and sizes usually belong to their environment. -->
<script lang="ts">
  import { type Edit, type Leaf, readExplained } from '../../api/configuration';
  import { RawJson } from '../../api/json';
  import { Problem } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import ChangeDialog from '../../configuration/ChangeDialog.svelte';
  import { compare } from '../../configuration/compare';
  import { Fields } from '../../parts/fields.svelte';
  import { plural, visible } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import { router } from '../../router.svelte';

  interface Props {
    application: string;
    document: string;
    /** The names of the environments. */
    from: string;
    to: string;
    onclose: () => void;
  }
  const { application, document, from, to, onclose }: Props = $props();

  /** A change can have 4,096 edits. More values are copied as a document. */
  const VALUES_MAX = 1_000;
  const VALUE_CHARS = 60;

  /** The stored text of a value with references, also in the elements of a list. */
  const writtenOf = ({ said }: Leaf) => said.findLast(({ counts, value }) => counts && value.includes('${'))?.value;

  /** The values of a document, with references as they are written, and the paths that the environment itself and lower layers set. */
  async function readWritten(app: string, doc: string, environment: string, signal: AbortSignal) {
    const explained = readExplained(app, doc, { environment }, signal).catch((error: unknown) => {
      // The document may exist only in the other environment.
      if (error instanceof Problem && error.code === 'CONFIG_NOT_FOUND') return undefined;
      throw error;
    });
    const leaves = (await explained)?.leaves ?? [];
    const setBy = (isOwn: boolean) =>
      new Set(leaves.filter(({ said }) => said.some(({ layer }) => (layer.application === app && layer.place === `environment/${environment}`) === isOwn)).map(({ path }) => path));
    const values = leaves.flatMap((leaf) => (leaf.value === undefined ? [] : [[leaf.path, writtenOf(leaf) ?? leaf.value] as const]));
    return { values: new Map(values), own: setBy(true), inherited: setBy(false) };
  }

  const differing = new Resource(() => {
    const [app, doc, source, target] = [application, document, from, to];
    return async (signal) => {
      const [values, present] = await Promise.all([readWritten(app, doc, source, signal), readWritten(app, doc, target, signal)]);
      // A reference stays one, so that it has the value of its new environment. Without `value`, the copy removes the present one.
      return compare(present.values, values.values).map(({ path, after }) => ({ path, value: after, isOwn: present.own.has(path) && !present.inherited.has(path) }));
    };
  }, ['config']);

  const name = (() => `copy ${JSON.stringify([application, document, from, to])}`)();
  const form = new Fields(name, { paths: [] as string[] });
  const offered = $derived((differing.data ?? []).slice(0, VALUES_MAX));
  const chosen = $derived(offered.filter(({ path }) => form.values.paths.includes(path)));
  const edits = $derived(
    chosen.map(({ path, value, isOwn }): Edit => {
      const layer = { application, document, place: `environment/${to}` };
      // An inherited value can only be hidden.
      return value === undefined && isOwn ? { unset_path: { layer, path } } : { set_path: { layer, path, value: new RawJson(value ?? 'null') } };
    }),
  );

  function toggle(path: string): void {
    const { paths } = form.values;
    form.values.paths = paths.includes(path) ? paths.filter((one) => one !== path) : [...paths, path];
  }
  const short = (value: string) => (value.length > VALUE_CHARS ? `${value.slice(0, VALUE_CHARS)}…` : value);
</script>

<ChangeDialog title="Copy from {from} to {to}" {edits} {form} {name} suggestion="values of {from}" {onclose}>
  <Loaded of={differing}>
    {#snippet children(all)}
      {#if all.length === 0}
        <p class="muted">{to} and {from} have the same values and references.</p>
      {:else}
        <p class="row">
          <span class="muted">{chosen.length} of {plural(all.length, 'value')}</span>
          <button class="button small" type="button" onclick={() => (form.values.paths = chosen.length > 0 ? [] : offered.map(({ path }) => path))}>
            {chosen.length > 0 ? 'None' : 'All'}
          </button>
        </p>
        <ul>
          {#each offered as { path, value } (path)}
            <li>
              <label class="choice">
                <input type="checkbox" checked={form.values.paths.includes(path)} onchange={() => toggle(path)} />
                <span class="data"><code>{visible(path)}</code> <span class="muted">{value === undefined ? `remove it: ${from} has none` : visible(short(value))}</span></span>
              </label>
            </li>
          {/each}
        </ul>
        <p class="muted">To take over exactly one change, open it under <a href={router.to('changes', { view: 'applied', env: from })}>Changes</a> and press “Promote”.</p>
      {/if}
    {/snippet}
  </Loaded>
</ChangeDialog>

<style>
  ul {
    max-height: 50vh;
    overflow: auto;
  }
</style>
