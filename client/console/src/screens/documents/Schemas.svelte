<!-- All schemas, with the documents that must match them. -->
<script lang="ts">
  import { below, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import { authorOf } from '../../parts/format';
  import List from '../../parts/List.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { boundText, isBoundTo, readBindings, readSchemas } from './schemas';

  const schemas = new Resource(() => readSchemas, ['config']);
  const bindings = new Resource(() => readBindings, ['config']);
  const may = new May(() => ({ write: below('write', 'schema'), propose: below('propose', 'schema') }));
  const filter = $derived(router.get('filter').toLowerCase());
  /** More are on the page of the schema. */
  const BOUND_MAX = 5;
</script>

<List of={schemas} entries={schemas.data?.filter((one) => one.name.toLowerCase().includes(filter))} key={(one) => one.name} {filter}>
  {#snippet empty()}
    <Empty of="schema" title="No schemas yet" command={command('schema', 'put', 'retry', '--extends', 'catalogue:retry')}>
      <p>A schema says which values a document may have. Every change is checked before it is applied.</p>
      {#if may.is('write', 'propose')}<a class="button primary" href={router.to('documents', { schema: '+' })}>Create the first schema</a>{/if}
    </Empty>
  {/snippet}
  {#snippet head()}<th>Schema</th><th class="number">Version</th><th class="wide">Checks</th><th>Last change</th>{/snippet}
  {#snippet row(one)}
    {const bound = $derived((bindings.data ?? []).filter((binding) => isBoundTo(binding, one.name)).map(boundText))}
    <td><a class="strong data" href={router.to('documents', { schema: one.name })}>{one.name}</a></td>
    <td class="number">{one.latest}</td>
    <td class="data">{bound.slice(0, BOUND_MAX).join(', ') || 'nothing yet'}{bound.length > BOUND_MAX ? ` and ${bound.length - BOUND_MAX} more` : ''}</td>
    <td class="data"><When unixMs={one.stamp?.unix_ms ?? 0} /> <span class="muted">by {authorOf(one.stamp)}</span></td>
  {/snippet}
</List>
