<!-- The variants compared with the control, metric by metric. The intervals are valid at any time. -->
<script lang="ts">
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import {
    type Comparison,
    differenceText,
    type Experiment,
    intervalText,
    type MetricReport,
    type Report,
    share,
    toneOf,
    USERS_MIN,
    valueText,
  } from './experiment';

  const { experiment, report }: { experiment: Experiment; report: Report } = $props();

  const metricOf = (name: string) => experiment.definition?.metrics.find((metric) => metric.name === name);
  const control = $derived(experiment.definition?.control ?? '');

  /** The intervals of a metric on a common scale around zero, from 0 to 100. */
  function bars({ comparisons }: MetricReport): Map<string, { from: number; to: number; at: number }> {
    const known = comparisons.filter((one) => one.lower !== undefined && one.upper !== undefined);
    const reach = Math.max(...known.flatMap((one) => [Math.abs(one.lower ?? 0), Math.abs(one.upper ?? 0)]), Number.MIN_VALUE);
    const place = (value: number) => 50 + (48 * value) / reach;
    const bar = (one: Comparison) => ({ from: place(one.lower ?? 0), to: place(one.upper ?? 0), at: place(one.effect) });
    return new Map(known.map((one) => [one.variant, bar(one)]));
  }
</script>

<section class="form">
  <h2>Results{report.mismatch ? ', not comparable' : ''}</h2>
  {#each report.metrics as metric (metric.name)}
    {const definition = $derived(metricOf(metric.name))}
    {const shown = $derived(bars(metric))}
    <div class="form">
      <h3 class="data">
        {metric.name}
        <span class="muted">{definition?.decrease ? 'less is better' : 'more is better'}{definition?.guardrail ? ', guardrail' : ''}</span>
      </h3>
      <Table>
        <table>
          <thead>
            <tr>
              <th>Variant</th><th class="number">Value</th><th class="number">Difference</th><th>Interval</th>
              <th><span class="unseen">Diagram of the interval</span></th><th class="number">Chance to be better</th><th>Result</th>
            </tr>
          </thead>
          <tbody>
            <tr>
              <td class="data strong">{control}</td>
              <td class="number">{metric.values[control] === undefined ? 'none yet' : valueText(metric.values[control], definition)}</td>
              <td colspan="5" class="muted">the control</td>
            </tr>
            {#each metric.comparisons as one (one.variant)}
              {const bar = $derived(shown.get(one.variant))}
              <tr>
                <td class="data strong">{one.variant}</td>
                <td class="number">{metric.values[one.variant] === undefined ? 'none yet' : valueText(metric.values[one.variant] ?? 0, definition)}</td>
                <td class="number">{differenceText(one.effect, definition)}{one.relative === undefined ? '' : ` (${share(one.relative)})`}</td>
                <td>{intervalText(one, definition)}</td>
                <td>
                  {#if bar}
                    <svg viewBox="0 0 100 12" aria-hidden="true">
                      <line x1="50" x2="50" y1="0" y2="12" class="zero" />
                      <line x1={bar.from} x2={bar.to} y1="6" y2="6" />
                      <circle cx={bar.at} cy="6" r="2.5" />
                    </svg>
                  {/if}
                </td>
                <td class="number">{share(one.chance_better)}</td>
                <td><State tone={report.mismatch ? 'neutral' : toneOf(one.verdict)}>{report.mismatch ? 'not comparable' : one.verdict}</State></td>
              </tr>
            {:else}
              <tr><td colspan="7" class="muted">Variants are compared when they have {USERS_MIN} users.</td></tr>
            {/each}
          </tbody>
        </table>
      </Table>
    </div>
  {:else}<p class="muted">No events have been counted yet.</p>{/each}
  <p class="muted">The intervals are valid at any time, so you may look as often as you like.</p>
</section>

<style>
  svg {
    display: block;
    width: 160px;
    height: 20px;
    stroke: var(--link);
    stroke-width: 2;
  }

  .zero {
    stroke: var(--control);
    stroke-width: 1;
  }

  circle {
    fill: var(--link);
  }
</style>
