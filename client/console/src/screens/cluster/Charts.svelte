<!-- Writes and their latency in the last minutes, with elections and backups. -->
<script lang="ts">
  import type { Activity } from '../../api/cluster';
  import { clockSecond, clockTime, measure, sentence } from '../../parts/format';
  import LineChart from '../../parts/LineChart.svelte';
  import Table from '../../parts/Table.svelte';
  import { minutesOf, type Sample, samplesOf, scaleOf, summarize } from './activity';
  import { milliseconds } from './member';

  const { activity }: { activity: Activity } = $props();

  const LETTERS: Record<string, string> = { ACTIVITY_KIND_ELECTION: 'E', ACTIVITY_KIND_BACKUP: 'B', ACTIVITY_KIND_BACKUP_FAILED: '!' };
  const letterOf = (kind: string) => LETTERS[kind] ?? '?';

  const samples = $derived(samplesOf(activity));
  const whole = $derived(summarize(activity.intervals, activity.interval_seconds));
  const axis = $derived({
    from: clockSecond(samples[0]?.at ?? 0),
    until: clockSecond(samples.at(-1)?.at ?? 0),
    marks: activity.events.map((event) => ({ at: event.at_unix_ms, letter: letterOf(event.kind) })),
  });
  const pointsOf = (figure: keyof Sample) => samples.map((one) => ({ at: one.at, value: one[figure] }));
  const linesOf = (figure: keyof Sample, label: (value: number) => string) =>
    scaleOf(samples.map((one) => one[figure])).map((value) => ({ value, label: label(value) }));
  const latency = (ms: number | undefined) => (ms === undefined ? 'none' : milliseconds(ms));

  const writesText = $derived(`${measure(whole.writesPerSecond ?? 0)} on average`);
  const latencyText = $derived(whole.meanMs === undefined ? 'no writes' : `${latency(whole.meanMs)} on average, at most ${latency(whole.longestMs)}`);
</script>

{#if activity.intervals.length === 0}
  <p class="muted">The charts appear when the members have run for {activity.interval_seconds} seconds.</p>
{:else}
  <div class="charts">
    <div>
      <h3>Writes per second <span class="muted">{writesText}</span></h3>
      <LineChart series={[{ points: pointsOf('writesPerSecond') }]} lines={linesOf('writesPerSecond', measure)} {...axis} caption="Writes per second: {writesText}" />
    </div>
    <div>
      <h3>Latency of writes <span class="muted">{latencyText}</span></h3>
      <LineChart
        series={[{ name: 'mean', points: pointsOf('meanMs') }, { name: 'longest', look: 'dashed', points: pointsOf('longestMs') }]}
        lines={linesOf('longestMs', milliseconds)}
        {...axis}
        caption="Latency of writes: {latencyText}"
      />
    </div>
  </div>
{/if}

{#if activity.events.length > 0}
  <ol aria-label="Elections and backups">
    {#each activity.events.toReversed() as event, place (place)}
      <li>
        <span class="tag strong" aria-hidden="true">{letterOf(event.kind)}</span>
        <span class="muted number">{clockSecond(event.at_unix_ms)}</span>
        <span class="data">{sentence(event.text)}</span>
      </li>
    {/each}
  </ol>
{/if}

{#if activity.intervals.length > 0}
  <details class="folded">
    <summary>Figures by minute</summary>
    <Table>
      <table>
        <thead><tr><th>Minute</th><th class="number">Writes per second</th><th class="number">Mean latency</th><th class="number">Longest latency</th></tr></thead>
        <tbody>
          {#each minutesOf(activity) as one (one.at)}
            <tr>
              <td>{clockTime(one.at)}</td>
              <td class="number">{measure(one.writesPerSecond ?? 0)}</td>
              <td class="number">{latency(one.meanMs)}</td>
              <td class="number">{latency(one.longestMs)}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </Table>
  </details>
{/if}

<style>
  .charts {
    --chart-height: 132px;
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(360px, 100%), 1fr));
    gap: 24px;
  }

  h3 {
    margin-bottom: 8px;
  }

  h3 span {
    margin-left: 4px;
    font-weight: 400;
  }

  ol {
    display: grid;
    gap: 4px;
  }

  li {
    display: flex;
    align-items: baseline;
    gap: 8px;
  }

  .tag {
    flex: none;
    width: 20px;
    padding: 0;
    text-align: center;
  }
</style>
