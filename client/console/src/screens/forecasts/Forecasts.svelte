<!-- Which load is expected, and which values follow it? -->
<script lang="ts">
  import { Resource } from '../../api/resource.svelte';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import List from '../../parts/List.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import { router } from '../../router.svelte';
  import { type Forecast, permissionOf, qualityOf, readForecasts, SCALING, stateOf } from './forecast';
  import ForecastDetails from './ForecastDetails.svelte';

  const forecasts = new Resource(() => readForecasts, ['config']);
  const filter = $derived(router.get('filter'));
</script>

{#if router.get('of')}{#key router.get('of')}<ForecastDetails name={router.get('of')} />{/key}
{:else}
  <Screen title="Forecasts" command={command('forecast', 'list')}>
    {#snippet tools()}{#if (forecasts.data?.forecasts.length ?? 0) > 5}<Filter name="filter" label="Filter forecasts" />{/if}{/snippet}
    {#each forecasts.data?.problems ?? [] as problem (problem)}<p class="data"><State tone="warning">{problem}</State></p>{/each}
    <List of={forecasts} entries={forecasts.data?.forecasts.filter((one) => one.name.toLowerCase().includes(filter.toLowerCase()))} key={(one: Forecast) => one.name} {filter}>
      {#snippet empty()}
        <Empty of="forecast" title="Nothing is forecast yet" command={command('schema', 'catalogue', SCALING, '--example')}>
          <p>The document <code>{SCALING}</code> of an application names a metric, and the value that follows its forecast, such as the number of replicas.</p>
        </Empty>
      {/snippet}
      {#snippet head()}<th>Forecast</th><th>State</th><th class="wide">Accuracy</th><th class="number">Replicas needed</th><th class="number">Configured</th><th>The cluster may</th>{/snippet}
      {#snippet row(one)}
        {const [tone, text] = $derived(stateOf(one))}
        <td class="data"><a class="strong" href={router.with({ of: one.name })}>{one.name}</a></td>
        <td class="data"><State {tone}>{text}</State>{#if one.problem}<div class="muted">{one.problem}</div>{/if}</td>
        <td>{qualityOf(one)}</td>
        <td class="number">{one.value}</td>
        <td class="number">{one.present ?? 'none'}</td>
        <td>{permissionOf(one)}</td>
      {/snippet}
    </List>
  </Screen>
{/if}
