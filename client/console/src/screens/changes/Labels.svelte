<!-- Names of revisions, for example of a release, and going back to one. -->
<script lang="ts">
  import { readLabels } from '../../api/configuration';
  import { below, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import ChangeDialog from '../../configuration/ChangeDialog.svelte';
  import Rollback from '../../configuration/Rollback.svelte';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import { count } from '../../parts/format';
  import List from '../../parts/List.svelte';
  import { router } from '../../router.svelte';
  import NewLabel from './NewLabel.svelte';

  const labels = new Resource(() => readLabels, ['config']);
  const may = new May(() => ({
    write: below('write', 'label'),
    propose: below('propose', 'label'),
    rollback: below('rollback'),
    restore: below('propose'),
  }));
  const filter = $derived(router.get('filter').trim().toLowerCase());
  const found = $derived(labels.data?.filter((one) => one.name.toLowerCase().includes(filter)).toSorted((a, b) => b.revision - a.revision));
  const asked = $derived(router.get('do'));
  const chosen = $derived(labels.data?.find((one) => one.name === router.get('of')));
  const close = () => router.change({ do: undefined, of: undefined, revision: undefined });
</script>

{#if (labels.data?.length ?? 0) > 10 || filter}<p class="tools"><Filter name="filter" label="Filter labels" /></p>{/if}
<List of={labels} entries={found} key={(one) => one.name} {filter}>
  {#snippet empty()}
    <Empty of="label" title="No labels yet" command={command('label', 'set', 'release/7')}>
      <p>A label names a revision, for example that of a release. The history since the oldest label is always kept.</p>
    </Empty>
  {/snippet}
  {#snippet head()}<th class="wide">Label</th><th class="number">Revision</th><th><span class="unseen">Actions</span></th>{/snippet}
  {#snippet row(one)}
    <td class="strong data">{one.name}</td>
    <td class="number">{count(one.revision)}</td>
    <td class="actions">
      {#if may.is('rollback', 'restore')}
        <button class="button quiet small" type="button" aria-label="Back to it: {one.name}" onclick={() => router.change({ do: 'back', of: one.name })}>Back to it…</button>
      {/if}
      {#if may.is('write', 'propose')}
        <button class="button quiet small" type="button" aria-label="Remove {one.name}" onclick={() => router.change({ do: 'remove', of: one.name })}>Remove</button>
      {/if}
    </td>
  {/snippet}
</List>

{#if asked === 'new'}
  <NewLabel names={(labels.data ?? []).map((one) => one.name)} onclose={close} />
{:else if asked === 'remove'}
  {const name = $derived(router.get('of'))}
  <ChangeDialog title="Remove the label {name}" edits={[{ remove_label: name }]} name="remove label {name}" onclose={close} />
{:else if asked === 'back' && chosen}
  <Rollback title="Set values back to {chosen.name}" revision={chosen.revision} suggestion="Back to {chosen.name}" onclose={close} />
{/if}
