<!-- The tree of environments with their protection. -->
<script lang="ts">
  import { fromText, toBase64 } from '../../api/bytes';
  import { type Environment, type Freeze, readEnvironments, readFreezes } from '../../api/configuration';
  import { approvalsOf, chosenEnvironment } from '../../api/environment.svelte';
  import { everywhere, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import { clock } from '../../parts/clock.svelte';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import { plural, time } from '../../parts/format';
  import Icon from '../../parts/Icon.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import Tabs from '../../parts/Tabs.svelte';
  import { router } from '../../router.svelte';
  import Compare from './Compare.svelte';
  import Edit from './Edit.svelte';

  const environments = new Resource(() => readEnvironments, ['config']);
  const freezes = new Resource(() => readFreezes, ['config']);
  const may = new May(() => ({ write: { verb: 'write', scope: { space: 'config', path: toBase64(fromText('environment')) } } }));
  const isEditing = $derived(router.get('do') === 'new' || router.get('do') === 'edit');
  const edited = $derived(environments.data?.find((one) => one.name === router.get('of')));

  const view = $derived(router.get('view'));
  const isComparing = $derived(view === 'compare');
  const shownCommand = $derived(
    isComparing ? command('drift', '--env', router.get('env') || 'staging', '--against', router.get('with') || 'prod') : command('env', 'list'),
  );

  interface Row {
    environment: Environment;
    depth: number;
  }

  /** Parents before their children. */
  const rows = $derived.by((): Row[] => {
    const all = environments.data ?? [];
    const names = new Set(all.map((one) => one.name));
    const below = (parent: string, depth: number): Row[] =>
      all
        .filter((one) => (one.state?.parent ?? '') === parent)
        .flatMap((environment) => [{ environment, depth }, ...below(environment.name, depth + 1)]);
    const orphans = all.filter((one) => one.state?.parent && !names.has(one.state.parent));
    return [...below('', 0), ...orphans.map((environment) => ({ environment, depth: 0 }))];
  });

  const filter = $derived(router.get('filter').trim().toLowerCase());
  /** A part of the tree is shown as a list. */
  const found = $derived(
    filter ? rows.filter(({ environment: { name, state } }) => `${name} ${state?.description}`.toLowerCase().includes(filter)).map((row) => ({ ...row, depth: 0 })) : rows,
  );

  const chosen = chosenEnvironment();
  const active = $derived((freezes.data ?? []).filter(({ state }) => state && state.from_unix_ms <= clock.now && clock.now < state.until_unix_ms));
  /** A freeze window also applies to the environments below its own. */
  function freezeOf(environment: Environment): Freeze | undefined {
    const names = active.length > 0 ? ['', ...chosen.lineageOf(environment)] : [];
    return active.find(({ state }) => names.includes(state?.environment ?? ''));
  }
</script>

<Screen title="Environments" command={shownCommand}>
  {#snippet actions()}
    {#if !isComparing && may.is('write')}
      <button class="button primary" type="button" onclick={() => router.change({ do: 'new' })}><Icon name="plus" />New environment</button>
    {/if}
  {/snippet}

  {#snippet tools()}
    <Tabs
      label="Environments"
      tabs={[
        { title: 'Inheritance', address: router.to('environments'), isCurrent: !view },
        { title: 'Compare', address: router.to('environments', { view: 'compare' }), isCurrent: isComparing },
      ]}
    />
  {/snippet}

  {#if isComparing}
    <Compare environments={environments.data ?? []} />
  {:else}
    <Loaded of={environments}>
      {#snippet children()}
        {#if rows.length > 10 || filter}<p class="tools"><Filter name="filter" label="Filter environments" /></p>{/if}
        {#if rows.length === 0}
          <Empty of="environment" all={everywhere('list')} title="No environments yet" command={command('env', 'create', 'base')}>
            <p>Begin with one that all others inherit from, for example <code>base</code>.</p>
          </Empty>
        {:else if found.length === 0}
          <Empty title="Nothing matches “{filter}”" />
        {:else}
          <Table>
            <table>
              <thead><tr><th>Environment</th><th>Protection</th><th>Profiles</th><th class="wide">Description</th><th><span class="unseen">Actions</span></th></tr></thead>
              <tbody>
                {#each found as { environment, depth } (environment.name)}
                  {const freeze = $derived(freezeOf(environment))}
                  {const protector = $derived(chosen.protectorOf(environment))}
                  <tr>
                    <td>
                      <span class="name" style:padding-left="{depth * 20}px">
                        {#if depth > 0}<span class="muted" aria-hidden="true">└</span>{/if}
                        <span class="strong data">{environment.name}</span>
                      </span>
                      {#if environment.state?.parent}<span class="unseen">inherits from {environment.state.parent}</span>{/if}
                    </td>
                    <td>
                      {#if protector}<State tone="good">{plural(approvalsOf(protector), 'approval')}{protector.name === environment.name ? '' : ` (from ${protector.name})`}</State>
                      {:else}<span class="muted">none</span>{/if}
                      {#if environment.accepted_program}<div class="muted data">or the review of {environment.accepted_program}</div>{/if}
                      {#if freeze?.state}
                        <div><State tone="pending">frozen until {time(freeze.state.until_unix_ms)}</State></div>
                      {/if}
                    </td>
                    <td class="data">{environment.state?.profiles.join(', ') || 'none'}</td>
                    <td class="data muted">{environment.state?.description}</td>
                    <td class="number">
                      {#if may.is('write')}
                        <button class="button quiet small" type="button" aria-label="Edit {environment.name}" onclick={() => router.change({ do: 'edit', of: environment.name })}>Edit</button>
                      {/if}
                    </td>
                  </tr>
                {/each}
              </tbody>
            </table>
          </Table>
        {/if}
      {/snippet}
    </Loaded>
  {/if}
</Screen>

{#if isEditing && !view && environments.data}
  <Edit environment={edited} all={environments.data} onclose={() => router.change({ do: undefined, of: undefined })} />
{/if}

<style>
  .wide {
    width: 40%;
  }

  .name {
    display: flex;
    gap: 4px;
  }
</style>
