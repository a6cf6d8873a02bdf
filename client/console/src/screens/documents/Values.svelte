<!-- Each effective value with its layer, author and time. A row shows all layers. -->
<script lang="ts">
  import { type Leaf, membersOf, readExplained, type Target } from '../../api/configuration';
  import { Resource } from '../../api/resource.svelte';
  import { fieldsAt } from '../../editor/schema';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import { authorOf, visible } from '../../parts/format';
  import Icon from '../../parts/Icon.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import More from '../../parts/More.svelte';
  import { Settled } from '../../parts/settled.svelte';
  import Table from '../../parts/Table.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { readSchema } from './layer';
  import Origin from './Origin.svelte';
  import { type Row, rowsOf } from './tree';

  interface Props {
    application: string;
    document: string;
    target: Target;
    /** Environments with other values, if none is selected. */
    others: string[];
  }
  const { application, document, target, others }: Props = $props();

  /** The first values that are read, and how many times as many the next ones are. */
  const FIRST = 300;
  const GROWTH = 8;
  /** Rows that are in sight. */
  const NEAR = 12;
  /** Longer values do not fit into three lines. */
  const LONG_CHARS = 100;
  let shown = $state(200);

  const find = $derived(router.get('find').trim());
  const asked = new Settled(() => find);

  /** Values are read in parts. More of them are the same data, so this is not a state. */
  let limit = FIRST;
  const explained = new Resource(() => {
    const [app, doc, wanted, text] = [application, document, target, asked.value];
    return (signal) => readExplained(app, doc, wanted, signal, { limit, find: text });
  }, ['config']);
  $effect(() => {
    const { leaves, count } = explained.data ?? { leaves: [], count: 0 };
    if (leaves.length >= count || shown < leaves.length) return;
    limit = Math.max(shown, leaves.length) * GROWTH;
    explained.refresh();
  });
  /** The value to which a link leads. It is the first one if it would be out of sight. */
  let linked = $state('');
  $effect(() => {
    if (open !== toggled) linked = open;
  });
  /** The request must not depend on the values themselves: each change would remove the row and its dialog for a moment. */
  const isDistant = $derived(!!linked && !!explained.data && !explained.data.leaves.some((one) => one.path === linked));
  const distant = new Resource(() => {
    const [app, doc, wanted, path] = [application, document, target, linked];
    if (!isDistant) return undefined;
    return (signal) => readExplained(app, doc, wanted, signal, { limit: FIRST, find: path });
  }, ['config']);
  function arrange(leaves: readonly Leaf[]): Row[] {
    const place = leaves.findIndex((one) => one.path === linked);
    const first = place < 0 ? distant.data?.leaves.find((one) => one.path === linked) : place < NEAR ? undefined : leaves[place];
    return first ? [...rowsOf([first]), ...rowsOf(leaves.filter((one) => one !== first))] : rowsOf(leaves);
  }
  const schema = new Resource(() => {
    const layer = { application, document, place: '' };
    return (signal) => readSchema(layer, signal);
  }, ['config']);
  const open = $derived(router.get('path'));

  /** What the schema says about a value. */
  function description(path: string): string {
    const members = membersOf(path);
    const name = members.pop();
    return (schema.data && fieldsAt(schema.data, members).find((field) => field.name === name)?.description) ?? '';
  }
  /** The layer that decides. */
  const origin = (leaf: Leaf) => leaf.said.findLast((said) => said.counts) ?? leaf.said.at(-1);
  /** The value that the user has opened or closed here. */
  let toggled = '';
  function toggle(path: string): void {
    toggled = open === path ? '' : path;
    router.change({ path: toggled });
  }

  /** The keyboard continues at a value to which a link has led, unless the user has gone elsewhere meanwhile. */
  function arrive(button: HTMLElement): void {
    if (globalThis.document.activeElement?.matches('body, h1')) button.focus();
  }

  /** The whole row opens it, except for its own controls and while text is selected. */
  function click(event: MouseEvent, path: string): void {
    const isControl = (event.target as HTMLElement).closest('a, button');
    if (!isControl && getSelection()?.isCollapsed !== false) toggle(path);
  }
</script>

<Loaded of={explained}>
  {#snippet children(data)}
    {const rows = $derived(arrange(data.leaves))}
    {#if others.length > 0}
      <p class="tools muted">
        These values apply without an environment. Others apply in
        {#each others as name, place (name)}{place > 0 ? ', ' : ''}<a class="data" href={router.with({ env: name })}>{name}</a>{/each}.
      </p>
    {/if}
    {#if data.count > 10 || find}
      <p class="tools"><Filter name="find" label="Find a path or value" /></p>
    {/if}
    {#if data.count === 0 && !asked.value}
      <Empty title="This document has no values" command={command('config', 'edit', `${application || '*'}/${document}`)}>
        <p><a class="button" href={router.with({ view: 'edit' })}>Edit it</a></p>
      </Empty>
    {:else if data.count === 0}
      <Empty title="No path or value contains “{router.get('find')}”" />
    {:else}
      <Table>
        <table>
          <thead><tr><th class="path">Path</th><th class="value">Value</th><th>Set in</th><th>Last change</th></tr></thead>
          {#each rows.slice(0, shown) as { name, path, depth, leaf } (path)}
            {#if !leaf}
              <tbody><tr><th colspan="4" scope="rowgroup" class="mono data" style:padding-left="{18 + 16 * depth}px">{visible(name)}</th></tr></tbody>
            {:else}
              {const from = $derived(origin(leaf))}
              {const isOpen = $derived(open === leaf.path)}
              <tbody class={{ isOpen }}>
                <!-- svelte-ignore a11y_click_events_have_key_events, a11y_no_noninteractive_element_interactions (the button does the same) -->
                <tr class="leaf" onclick={(event) => click(event, leaf.path)}>
                  <td style:padding-left="{16 * depth}px">
                    <button class="toggle mono data" type="button" aria-expanded={isOpen} aria-label={visible(leaf.path) || '/'} onclick={() => toggle(leaf.path)} {@attach isOpen && arrive}>
                      <Icon name="chevron" /><span class={{ long: !isOpen }}>{visible(name)}</span>
                    </button>
                    {#if description(leaf.path)}<div class="description muted data">{description(leaf.path)}</div>{/if}
                  </td>
                  <td>
                    <span class={['mono data strong', { long: !isOpen }]}>{visible(leaf.value ?? 'removed')}</span>
                    {#if !isOpen && (leaf.value?.length ?? 0) > LONG_CHARS}<button class="button quiet small all" type="button" onclick={() => toggle(leaf.path)}>Show all</button>{/if}
                  </td>
                  <td><span class="tag">{from?.layer.place ?? 'unknown'}</span></td>
                  <td class="data">
                    {#if from?.stamp}<When unixMs={from.stamp.unix_ms} /> <span class="muted">by {authorOf(from.stamp)}</span>{/if}
                  </td>
                </tr>
                {#if isOpen}
                  <tr><td colspan="4"><Origin {leaf} {application} {document} {target} /></td></tr>
                {/if}
              </tbody>
            {/if}
          {/each}
        </table>
      </Table>
      <More bind:shown all={Math.max(rows.length, data.count)} of="values" />
    {/if}
  {/snippet}
</Loaded>

<style>
  /* Long names and values have three lines until their row is opened. */
  .long {
    display: -webkit-box;
    overflow: hidden;
    -webkit-box-orient: vertical;
    -webkit-line-clamp: 3;
    line-clamp: 3;
  }

  .all {
    margin-left: -9px;
    color: var(--link);
  }

  table {
    table-layout: fixed;
  }

  .path {
    width: 36%;
  }

  .value {
    width: 26%;
  }

  .leaf {
    cursor: pointer;
  }

  .leaf:hover {
    background: var(--hover);
  }

  .toggle {
    display: flex;
    gap: 6px;
    align-items: start;
    width: 100%;
    padding: 0;
    border: 0;
    background: none;
    text-align: left;
    cursor: pointer;
  }

  .toggle span {
    min-width: 0;
    overflow-wrap: anywhere;
  }

  .toggle :global(svg) {
    flex: none;
    margin: 2px 0 0 -4px;
    color: var(--muted);
  }

  .description {
    padding-left: 18px;
    font-size: 12px;
    line-height: 16px;
  }

  .isOpen .toggle :global(svg) {
    transform: rotate(90deg);
  }

  .isOpen tr:first-child td {
    border-bottom-color: transparent;
  }
</style>
