<!-- One objective: its error budget over time, the events behind it, and its alerts. -->
<script lang="ts">
  import { post } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import { command } from '../../parts/command';
  import { count, duration, plural } from '../../parts/format';
  import LineChart from '../../parts/LineChart.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { actionOf, budgetByDay, type Details, percent, promise, stateOf, TARGETS, unitOf, unmeasured } from './level';

  const { name }: { name: string } = $props();

  const details = new Resource(() => {
    const asked = { name };
    return (signal) => post<Details>('/v1/service-levels/show', asked, { signal });
  }, ['config']);
  const day = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short', timeZone: 'UTC' });
</script>

<Screen title={name} command={command('slo', 'show', name)}>
  {#snippet tools()}<a href={router.with({ of: undefined })}>All service levels</a>{/snippet}
  <Loaded of={details}>
    {#snippet children(data)}
      {const level = $derived(data.service_level)}
      {const [tone, text] = $derived(stateOf(level))}
      {const budget = $derived(budgetByDay(data))}
      <div class="stack">
        <section class="form">
          <p class="data"><State {tone}><strong>{text}</strong></State>{#if level.action}: {actionOf(level)}{/if}</p>
          {#if level.problem}<p class="data"><State tone="warning">{level.problem}</State></p>{/if}
          <p class="data">
            Promised: {promise(level)}, within {plural(Math.round(level.period_ms / 86_400_000), 'day')}.
            <a href={router.to('documents', { app: level.application, doc: TARGETS, env: level.environment })}>Where this is defined</a>
          </p>
          {#if level.reached != null}
            <p>Reached: <strong>{percent(level.reached)}</strong>, {count(level.good)} good and {count(level.bad)} other {unitOf(level)}. Counted <When unixMs={level.counted_unix_ms} />.</p>
          {/if}
          <p>Not measured: {unmeasured(level)}.</p>
        </section>

        {#if budget.length > 0}
          <section class="form">
            <h2>Error budget left</h2>
            <LineChart
              series={[{ points: [{ at: (budget[0]?.at ?? 0) - 1, value: 1 }, ...budget] }]}
              lines={[{ value: 1, label: '100 %' }, { value: 0, label: '0 %' }]}
              from={day.format(budget[0]?.at)}
              until={day.format(budget.at(-1)?.at)}
              caption="The error budget falls from 100 % to {percent(Math.round(1000 * (budget.at(-1)?.value ?? 0)) / 1000)}"
            />
            <Table>
              <table>
                <thead><tr><th>Day (UTC)</th><th class="number">Good {unitOf(level)}</th><th class="number">Others</th><th class="number">Reached</th><th class="number">Budget left</th></tr></thead>
                <tbody>
                  {#each data.days.map((one, place) => ({ ...one, left: budget[place]?.value ?? 0 })).toReversed() as one (one.start_unix_ms)}
                    <tr>
                      <td>{day.format(one.start_unix_ms)}</td>
                      <td class="number">{count(one.good)}</td>
                      <td class="number">{count(one.bad)}</td>
                      <td class="number">{percent(one.good / Math.max(one.good + one.bad, 1))}</td>
                      <td class="number">{percent(Math.round(1000 * one.left) / 1000)}</td>
                    </tr>
                  {/each}
                </tbody>
              </table>
            </Table>
            {#if data.source?.endpoint}
              {const source = $derived(data.source)}
              <p class="data">
                To count a day again, evaluate these queries at its end, at the endpoint <bdi>{source.endpoint}</bdi>. All events:
                <code>{source.total_query}</code>, {source.counts_bad ? 'others' : 'good ones'}: <code>{source.part_query}</code>
              </p>
            {:else}
              <p class="muted">Clients and members of this store have counted these events.</p>
            {/if}
          </section>
        {/if}

        {#if data.alerts.length > 0}
          <section class="form">
            <h2>Alerts</h2>
            <p class="muted">With a rate of 1, the budget lasts exactly for the period. An alert fires while both windows exceed its limit. <a href={router.to('alerts')}>Alerts</a></p>
            <Table>
              <table>
                <thead><tr><th>Alert</th><th class="number">Limit</th><th class="number">Long window</th><th class="number">Short window</th><th>State</th></tr></thead>
                <tbody>
                  {#each data.alerts as alert, place (place)}
                    <tr>
                      <td>{alert.severity}</td>
                      <td class="number">{alert.rate.toFixed(2)}</td>
                      <td class="number">{alert.long_rate?.toFixed(2) ?? 'no events'} <span class="muted">in {duration(alert.long_ms / 1000)}</span></td>
                      <td class="number">{alert.short_rate?.toFixed(2) ?? 'no events'} <span class="muted">in {duration(alert.short_ms / 1000)}</span></td>
                      <td><State tone={alert.firing ? 'bad' : 'good'}>{alert.firing ? 'fires' : 'quiet'}</State></td>
                    </tr>
                  {/each}
                </tbody>
              </table>
            </Table>
          </section>
        {/if}
      </div>
    {/snippet}
  </Loaded>
</Screen>
