<!-- Does what was promised about services still hold? Objectives with their error budgets, key figures, and the report of a month. -->
<script lang="ts">
  import { Resource } from '../../api/resource.svelte';
  import { command, option } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import Gauge from '../../parts/Gauge.svelte';
  import List from '../../parts/List.svelte';
  import Month from '../../parts/Month.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import Tabs from '../../parts/Tabs.svelte';
  import { router } from '../../router.svelte';
  import { actionOf, percent, promise, readLevels, type ServiceLevel, stateOf, unmeasured } from './level';
  import KeyFigures from './KeyFigures.svelte';
  import LevelDetails from './LevelDetails.svelte';
  import Results from './Results.svelte';

  const isReport = $derived(router.get('view') === 'report');
  const isFigures = $derived(router.get('view') === 'figures');
  const levels = new Resource(() => (isReport || isFigures ? undefined : readLevels), ['config']);
  const filter = $derived(router.get('filter'));
  /** Those that need somebody come first. */
  const ORDER = ['bad', 'warning', 'neutral', 'good'];
  const shown = $derived(
    levels.data?.service_levels
      .filter((one) => `${one.name} ${one.service} ${one.kind}`.toLowerCase().includes(filter.toLowerCase()))
      .toSorted((a, b) => ORDER.indexOf(stateOf(a)[0]) - ORDER.indexOf(stateOf(b)[0])),
  );
  const shownCommand = $derived(
    isReport ? command('slo', 'report', ...option('month', router.get('month'))) : command('slo', isFigures ? 'kpi' : 'list'),
  );
</script>

{#if router.get('of')}{#key router.get('of')}<LevelDetails name={router.get('of')} />{/key}
{:else}
  <Screen title="Service levels" command={shownCommand}>
    {#snippet tools()}
      <Tabs
        label="Service levels"
        tabs={[
          { title: 'Now', address: router.with({ view: undefined }), isCurrent: !isReport && !isFigures },
          { title: 'Key figures', address: router.with({ view: 'figures' }), isCurrent: isFigures },
          { title: 'Report of a month', address: router.with({ view: 'report' }), isCurrent: isReport },
        ]}
      />
      {#if isReport}<Month />{:else if isFigures}<Filter name="filter" label="Filter key figures" />{:else if (levels.data?.service_levels.length ?? 0) > 5}<Filter name="filter" label="Filter objectives" />{/if}
    {/snippet}

    {#if isReport}<Results />
    {:else if isFigures}<KeyFigures />
    {:else}
      {#each levels.data?.problems ?? [] as problem (problem)}<p class="data"><State tone="warning">{problem}</State></p>{/each}
      <List of={levels} entries={shown} key={(one: ServiceLevel) => one.name} {filter}>
        {#snippet empty()}
          <Empty of="objective" title="Nothing was promised yet" command={command('schema', 'catalogue', 'sla-targets', '--example')}>
            <p>Objectives are values of the document <code>sla-targets</code> of an application, for example 99.9 % of its requests within 200 ms.</p>
          </Empty>
        {/snippet}
        {#snippet head()}<th>Objective</th><th class="wide">Promise</th><th class="number">Reached</th><th>Error budget left</th><th>State</th>{/snippet}
        {#snippet row(one)}
          {const [tone, text] = $derived(stateOf(one))}
          <td class="data"><a class="strong" href={router.with({ of: one.name })}>{one.name}</a>{#if one.service && one.service !== one.application}<div class="muted">{one.service}</div>{/if}</td>
          <td class="data">{promise(one)}</td>
          <td class="number">{one.reached == null ? 'none yet' : percent(one.reached)}{#if one.unmeasured_ms}<div class="muted">{unmeasured(one)} not measured</div>{/if}</td>
          <td class="budget">
            {#if one.budget_left == null}<span class="muted">none yet</span>
            {:else}<Gauge share={one.budget_left} {tone} />{percent(Math.round(1000 * one.budget_left) / 1000)}{/if}
          </td>
          <td class="data"><State {tone}>{text}</State>{#if one.action}<div class="muted">{actionOf(one)}</div>{/if}{#if one.problem}<div class="muted">{one.problem}</div>{/if}</td>
        {/snippet}
      </List>
    {/if}
  </Screen>
{/if}

<style>
  .budget {
    white-space: nowrap;
  }
</style>
