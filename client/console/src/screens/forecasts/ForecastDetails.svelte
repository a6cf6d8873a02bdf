<!-- One forecast: its metric, how good it was, and the value that follows. -->
<script lang="ts">
  import { below, May } from '../../api/may.svelte';
  import { get } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import { command, option } from '../../parts/command';
  import { count, measure, personOf } from '../../parts/format';
  import LineChart from '../../parts/LineChart.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { type Details, highestOf, PATH, permissionOf, qualityOf, SCALING, seriesOf, stateOf } from './forecast';
  import Grant from './Grant.svelte';

  const { name }: { name: string } = $props();

  /** Half-hours of the next day, of which the table shows each second one. */
  const AHEAD = 48;

  const details = new Resource(() => {
    const path = `${PATH}/${encodeURIComponent(name)}`;
    return (signal) => get<Details>(path, { query: { days: '7' }, signal });
  }, ['config']);
  const may = new May(() => ({ write: below('write') }));
  const [application = '', environment = ''] = $derived(name.split('@'));
  const percent = (share: number) => `${(100 * share).toFixed(1)} %`;
  const day = new Intl.DateTimeFormat('en-GB', { weekday: 'short', day: 'numeric', month: 'short', hour: '2-digit', minute: '2-digit' });
  const hour = new Intl.DateTimeFormat('en-GB', { weekday: 'short', hour: '2-digit', minute: '2-digit' });
  const close = () => router.change({ do: undefined });
</script>

<Screen title={name} command={command('forecast', 'show', application, ...option('env', environment))}>
  {#snippet tools()}<a href={router.with({ of: undefined })}>All forecasts</a>{/snippet}
  {#snippet actions()}
    {#if may.is('write') && details.data}
      {#if details.data.forecast.grant}<button class="button" type="button" onclick={() => router.change({ do: 'revoke' })}>Stop changing the value…</button>
      {:else}<button class="button primary" type="button" onclick={() => router.change({ do: 'grant' })}>Let the cluster follow it…</button>{/if}
    {/if}
  {/snippet}
  <Loaded of={details}>
    {#snippet children(data)}
      {const forecast = $derived(data.forecast)}
      {const [tone, text] = $derived(stateOf(forecast))}
      {const ahead = $derived(data.points.filter((one) => one.measured == null && one.expected != null).slice(0, AHEAD))}
      <div class="stack">
        <section class="form">
          <p class="data"><State {tone}><strong>{text}</strong></State>{#if forecast.problem}: {forecast.problem}{/if}</p>
          <p class="data">
            The expected load needs <strong>{forecast.value}</strong> {forecast.value === 1 ? 'replica' : 'replicas'}{#if forecast.present != null}; the configuration has {forecast.present}{/if}.
            The cluster may {permissionOf(forecast)}{#if forecast.grant}, as <bdi>{personOf(forecast.grant.author)}</bdi> has allowed{/if}.
            {#if forecast.change}<a href={router.to('changes', forecast.grant?.propose ? { waiting: forecast.change } : { view: 'applied', applied: forecast.change })}>Last change</a>{/if}
          </p>
          <p><a href={router.to('documents', { app: forecast.application, doc: SCALING, env: forecast.environment })}>Where this is defined</a></p>
          {#if forecast.read_unix_ms > 0}<p class="muted">The metric was read <When unixMs={forecast.read_unix_ms} />.</p>{/if}
        </section>

        {#if data.points.length > 0}
          {const [from, until] = $derived([day.format(data.points[0]?.start_unix_ms), day.format(data.points.at(-1)?.start_unix_ms)])}
          {const now = $derived(data.points.findLast((one) => one.measured != null)?.start_unix_ms)}
          {const highest = $derived(highestOf(data.points))}
          <section class="form">
            <h2>History and forecast</h2>
            <LineChart
              series={seriesOf(data.points)}
              lines={[{ value: 0, label: '0' }, ...(highest > 0 ? [{ value: highest, label: measure(highest) }] : [])]}
              {from}
              {until}
              marks={now === undefined ? [] : [{ at: now }]}
              caption="The measured values{now === undefined ? '' : ` until ${day.format(now)}`}, and the forecast until {until}. The highest value is {measure(highest)}."
            />
          </section>
        {/if}

        {#if forecast.accuracy}
          <section class="form">
            <h2>Accuracy in the last weeks</h2>
            <Table>
              <table>
                <thead><tr><th>Measure</th><th class="number">Value</th></tr></thead>
                <tbody>
                  <tr><td>The forecast</td><td class="number">{qualityOf(forecast)}</td></tr>
                  <tr><td>Values above the upper forecast</td><td class="number">{percent(forecast.accuracy.exceeded)}</td></tr>
                  <tr><td>Upper forecast above the values, on average</td><td class="number">{percent(forecast.accuracy.slack)}</td></tr>
                  <tr><td>Compared values</td><td class="number">{count(forecast.accuracy.values)}</td></tr>
                </tbody>
              </table>
            </Table>
          </section>
        {/if}

        {#if ahead.length > 0}
          <section class="form">
            <h2>Next day</h2>
            <Table>
              <table>
                <thead><tr><th>From</th><th class="number">Expected</th><th class="number">Upper forecast</th></tr></thead>
                <tbody>
                  {#each ahead.filter((_, place) => place % 2 === 0) as one (one.start_unix_ms)}
                    <tr><td>{hour.format(one.start_unix_ms)}</td><td class="number">{measure(one.expected ?? 0)}</td><td class="number">{measure(one.upper ?? 0)}</td></tr>
                  {/each}
                </tbody>
              </table>
            </Table>
          </section>
        {/if}
      </div>
      {#if router.get('do') === 'grant' || router.get('do') === 'revoke'}
        <Grant {forecast} isEnd={router.get('do') === 'revoke'} ondone={() => details.refresh()} onclose={close} />
      {/if}
    {/snippet}
  </Loaded>
</Screen>
