<!-- Periods in which the configuration should not change. -->
<script lang="ts">
  import { type Freeze, readFreezes } from '../../api/configuration';
  import { chosenEnvironment } from '../../api/environment.svelte';
  import { below, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import ChangeDialog from '../../configuration/ChangeDialog.svelte';
  import { clock } from '../../parts/clock.svelte';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import { time } from '../../parts/format';
  import Icon from '../../parts/Icon.svelte';
  import List from '../../parts/List.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import { router } from '../../router.svelte';
  import EditFreeze from './EditFreeze.svelte';

  const freezes = new Resource(() => readFreezes, ['config']);
  const chosen = chosenEnvironment();
  const environments = $derived(chosen.all ?? []);
  const may = new May(() => ({ write: below('write', 'freeze'), propose: below('propose', 'freeze') }));
  const asked = $derived(router.get('do'));
  const edited = $derived(freezes.data?.find((one) => one.name === router.get('of')));

  const close = () => router.change({ do: undefined, of: undefined });

  const filter = $derived(router.get('filter').trim().toLowerCase());
  const found = $derived(freezes.data?.filter(({ name, state }) => `${name} ${state?.environment} ${state?.reason}`.toLowerCase().includes(filter)));
  /** Present and future ones first. */
  const sorted = $derived(
    found?.toSorted((a, b) => Number(isOver(a)) - Number(isOver(b)) || (a.state?.from_unix_ms ?? 0) - (b.state?.from_unix_ms ?? 0)),
  );
  const isOver = ({ state }: Freeze) => (state?.until_unix_ms ?? 0) <= clock.now;
  const isActive = (one: Freeze) => !isOver(one) && (one.state?.from_unix_ms ?? 0) <= clock.now;
</script>

<Screen title="Freeze windows" command={command('freeze', 'list')}>
  {#snippet actions()}
    {#if may.is('write', 'propose')}
      <button class="button primary" type="button" onclick={() => router.change({ do: 'new' })}><Icon name="plus" />New freeze window</button>
    {/if}
  {/snippet}
  {#if (freezes.data?.length ?? 0) > 10 || filter}<p class="tools"><Filter name="filter" label="Filter freeze windows" /></p>{/if}
  <List of={freezes} entries={sorted} key={(one) => one.name} {filter}>
    {#snippet empty()}
      <Empty
        of="freeze window"
        title="No freeze windows"
        command={command('freeze', 'set', 'christmas', '--env', 'prod', '--from', '2026-12-23T00:00:00Z', '--until', '2026-12-27T00:00:00Z')}
      >
        <p>During a freeze window, changes of an environment wait. In an emergency, people with the permission <code>bypass</code> apply them at once.</p>
      </Empty>
    {/snippet}
    {#snippet head()}<th>Name</th><th>State</th><th>Environment</th><th>From</th><th>Until</th><th class="wide">Reason</th><th><span class="unseen">Actions</span></th>{/snippet}
    {#snippet row(one)}
      <td class="strong data">{one.name}</td>
      <td><State tone={isActive(one) ? 'pending' : 'neutral'}>{isActive(one) ? 'frozen now' : isOver(one) ? 'over' : 'planned'}</State></td>
      <td class="data">{one.state?.environment || 'all'}</td>
      <td>{time(one.state?.from_unix_ms ?? 0)}</td>
      <td>{time(one.state?.until_unix_ms ?? 0)}</td>
      <td class="data">{one.state?.reason}</td>
      <td class="actions">
        {#if may.is('write', 'propose')}
          <button class="button quiet small" type="button" aria-label="Edit {one.name}" onclick={() => router.change({ do: 'edit', of: one.name })}>Edit</button>
          <button class="button quiet small" type="button" aria-label="Remove {one.name}" onclick={() => router.change({ do: 'remove', of: one.name })}>Remove</button>
        {/if}
      </td>
    {/snippet}
  </List>
</Screen>

{#if asked === 'remove'}
  {const name = $derived(router.get('of'))}
  <ChangeDialog title="Remove the freeze window {name}" edits={[{ remove_freeze: name }]} name="remove freeze {name}" onclose={close} />
{:else if asked === 'new' || (asked === 'edit' && edited)}
  <EditFreeze freeze={asked === 'new' ? undefined : edited} {environments} onclose={close} />
{/if}
