<!-- The data quality of an experiment: users per variant compared with the intended shares. -->
<script lang="ts">
  import { count, plural } from '../../parts/format';
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import { type Experiment, type Report, share, USERS_MIN } from './experiment';

  const { experiment, report }: { experiment: Experiment; report: Report } = $props();

  const weights = $derived(experiment.variants.reduce((sum, variant) => sum + variant.weight, 0) || 1);
  const unitsOf = (name: string) => report.units.find((one) => one.variant === name)?.units ?? 0;
  const all = $derived(report.units.reduce((sum, one) => sum + one.units, 0));
  const missing = $derived(experiment.variants.reduce((sum, variant) => sum + Math.max(USERS_MIN - unitsOf(variant.name), 0), 0));
</script>

<section class="form">
  <h2>Data quality</h2>
  {#if report.mismatch}
    <p><State tone="bad"><strong>Do not use the results: the variants are not comparable.</strong></State></p>
  {:else if missing > 0}
    <p><State tone="neutral">Not enough data yet: {plural(Math.ceil(missing), 'user')} more {missing > 1 ? 'are' : 'is'} needed before the variants are compared.</State></p>
  {:else}
    <p><State tone="good">The variants got their intended shares of the users.</State></p>
  {/if}
  {#each report.warnings as warning (warning)}
    <p>{warning}</p>
  {/each}
  <Table>
    <table>
      <thead><tr><th>Variant</th><th class="number">Users</th><th class="number">Share</th><th class="number">Intended</th></tr></thead>
      <tbody>
        {#each experiment.variants as variant (variant.name)}
          <tr>
            <td class="data strong">{variant.name}</td>
            <td class="number">{count(Math.round(unitsOf(variant.name)))}</td>
            <td class="number">{all > 0 ? share(unitsOf(variant.name) / all) : 'none yet'}</td>
            <td class="number">{share(variant.weight / weights)}</td>
          </tr>
        {/each}
      </tbody>
    </table>
  </Table>
  {#if report.mismatch_p_value !== undefined}
    <p class="muted">Chance of such different numbers if everything works: {share(report.mismatch_p_value)}</p>
  {/if}
</section>
