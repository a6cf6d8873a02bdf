<!-- All layers side by side: the rightmost value of a row is in force. -->
<script lang="ts">
  import { ALL, type Explained, type Layer, type Leaf, readExplained, type Target } from '../../api/configuration';
  import { Resource } from '../../api/resource.svelte';
  import Filter from '../../parts/Filter.svelte';
  import { visible } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import More from '../../parts/More.svelte';
  import { Settled } from '../../parts/settled.svelte';
  import Table from '../../parts/Table.svelte';
  import { router } from '../../router.svelte';

  interface Props {
    application: string;
    document: string;
    target: Target;
  }
  const { application, document, target }: Props = $props();

  let shown = $state(200);
  /** More values are the same data, so this is not a state that the request reads. */
  let limit = 200;
  const find = new Settled(() => router.get('find').trim());
  const explained = new Resource(() => {
    const [app, doc, wanted, text] = [application, document, target, find.value];
    return (signal) => readExplained(app, doc, wanted, signal, { limit, find: text });
  }, ['config']);
  $effect(() => {
    if (shown <= limit) return;
    limit = 4 * shown;
    explained.refresh();
  });

  const key = ({ application: app, place }: Layer) => `${app}:${place}`;
  /** The layers of this document. Values that are references can come from other documents, too. */
  const columns = ({ layers }: Explained) => layers.filter((layer) => layer.document === document);
  const said = (leaf: Leaf, layer: Layer) => leaf.said.find((one) => one.layer.document === document && key(one.layer) === key(layer));
</script>

{#if (explained.data?.count ?? 0) > 10 || router.get('find')}<p class="tools"><Filter name="find" label="Find a path or value" /></p>{/if}
<Loaded of={explained}>
  {#snippet children(data)}
    <p class="muted hint">Layers to the right have precedence. Bold values are in force.</p>
    <Table pinned>
      <table>
        <thead>
          <tr>
            <th>Path</th>
            {#each columns(data) as layer (key(layer))}
              <th>
                <a href={router.with({ app: layer.application || ALL, view: 'edit', place: layer.place })}>{layer.place}</a>
                {#if !layer.application && application}<div>all applications</div>{/if}
              </th>
            {/each}
          </tr>
        </thead>
        <tbody>
          {#each data.leaves.slice(0, shown) as leaf (leaf.path)}
            <tr>
              <th scope="row" class="mono data">{visible(leaf.path) || '/'}</th>
              {#each columns(data) as layer (key(layer))}
                {const one = $derived(said(leaf, layer))}
                <td class={['mono data', { counts: one?.counts }]}>
                  {#if one}{visible(one.value) || '(hidden)'}{#if one.counts}<span class="unseen"> in force</span>{/if}{/if}
                </td>
              {/each}
            </tr>
          {/each}
        </tbody>
      </table>
    </Table>
    {#if data.leaves.length >= shown}<More bind:shown all={data.count} of="values" />{/if}
  {/snippet}
</Loaded>

<style>
  .hint {
    margin-bottom: 12px;
  }

  th {
    vertical-align: bottom;
  }

  tbody th {
    color: var(--text);
    font-weight: 400;
    vertical-align: top;
    white-space: normal;
  }

  td {
    color: var(--muted);
  }

  td.counts {
    color: var(--text);
    font-weight: 700;
  }
</style>
