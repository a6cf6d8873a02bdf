<!-- What runs and what happens in an application: instances, changes, and the features that it has set up. -->
<script lang="ts">
  import { readTimeline } from '../../api/configuration';
  import type { Api } from '../../api/description';
  import { below, May } from '../../api/may.svelte';
  import { get } from '../../api/request';
  import { repeat, Resource } from '../../api/resource.svelte';
  import { titleOfChange } from '../../configuration/pending';
  import Timeline from '../../configuration/Timeline.svelte';
  import { count, plural } from '../../parts/format';
  import State from '../../parts/State.svelte';
  import { router } from '../../router.svelte';
  import { sharedTasks } from '../../shell/tasks.svelte';
  import { readForecasts, stateOf as forecastState } from '../forecasts/forecast';
  import { stateOf as levelState, promise, readLevels } from '../service-levels/level';
  import Part from './Part.svelte';

  const { name }: { name: string } = $props();

  const CHANGES_SHOWN = 5;
  const INSTANCES_MAX = 500;
  /** Reports arrive without an event. */
  const POLL_MS = 5_000;

  const may = new May(() => ({ read: below('read'), changes: below('read_meta') }));
  const asks = $derived(may.isWorthAsking('read'));
  const asksChanges = $derived(may.isWorthAsking('changes'));
  const instances = new Resource(() => {
    const query = { application: name, environment: router.environment, limit: INSTANCES_MAX };
    return asks ? (signal) => get<Api['ListInstancesResponse']>('/v1/instances', { query, signal }) : undefined;
  }, ['config']);
  repeat(instances, POLL_MS);
  const levels = new Resource(() => (asks ? readLevels : undefined));
  const forecasts = new Resource(() => (asks ? readForecasts : undefined));
  const history = new Resource(() => (asksChanges ? (signal) => readTimeline({ application: name }, CHANGES_SHOWN, signal) : undefined), ['config', 'secrets']);
  const tasks = sharedTasks();

  const running = $derived(instances.data?.instances ?? []);
  const current = $derived(running.filter(({ documents }) => documents.every(({ state }) => state === 'current' || state === 'default')).length);
  const waiting = $derived(tasks.waiting.filter(({ items }) => items.some(({ layer, what }) => layer?.application === name || what.startsWith(`secret ${name}/`))));
  const ownLevels = $derived((levels.data?.service_levels ?? []).filter((one) => one.application === name));
  const ownForecasts = $derived((forecasts.data?.forecasts ?? []).filter((one) => one.application === name));
</script>

{#if instances.data}
  <Part title="Instances" all={running.length > 0 ? { text: 'All instances', address: router.to('instances', { app: name }) } : undefined}>
    <p class="data">
      {#if running.length === 0}
        <span class="muted">No service reports from {router.environment || 'any environment'}. <a href={router.with({ view: 'code' })}>Copy the code for the first one</a>.</span>
      {:else}
        <State tone={current === running.length ? 'good' : 'warning'}>
          {count(current)} of {instances.data.next ? 'the first ' : ''}{plural(running.length, 'instance uses', 'instances use')} the present values
        </State>
      {/if}
    </p>
  </Part>
{/if}

{#if ownLevels.length > 0}
  <Part title="Service levels">
    {#each ownLevels as one (one.name)}
      {const [tone, text] = $derived(levelState(one))}
      <p class="data"><a href={router.to('service-levels', { of: one.name })}>{one.name}</a>: {promise(one)}, <State {tone}>{text}</State></p>
    {/each}
  </Part>
{/if}

{#if ownForecasts.length > 0}
  <Part title="Forecasts">
    {#each ownForecasts as one (one.name)}
      {const [tone, text] = $derived(forecastState(one))}
      <p class="data"><a href={router.to('forecasts', { of: one.name })}>{one.name}</a>: <State {tone}>{text}</State></p>
    {/each}
  </Part>
{/if}

{#if history.data && (history.data.hasMore || history.data.changes.length + waiting.length > 0)}
  <Part title="Changes" all={{ text: 'All changes', address: router.to('changes', { view: 'applied', find: `${name}/`, all: 'yes' }) }}>
    {#each waiting as one (one.id)}
      <p class="data"><State tone="pending">pending</State> <a href={router.to('changes', { waiting: one.id })}>{titleOfChange(one)}</a></p>
    {/each}
    <Timeline changes={history.data.changes} />
  </Part>
{/if}
