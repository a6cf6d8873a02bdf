<!-- Whether the cluster works, why, and what to do, in the words of the member. The console does not judge this itself. -->
<script lang="ts">
  import type { Api } from '../../api/description';
  import { sentence } from '../../parts/format';
  import State, { type Tone } from '../../parts/State.svelte';
  import { router } from '../../router.svelte';

  interface Props {
    verdict: Api['ClusterVerdict'];
    /** For other screens than that of the cluster: smaller, and with a link to it. */
    isBrief?: boolean;
  }
  const { verdict, isBrief = false }: Props = $props();

  const HEALTH: Record<string, { tone: Tone; title: string }> = {
    CLUSTER_HEALTH_HEALTHY: { tone: 'good', title: 'Healthy' },
    CLUSTER_HEALTH_AT_RISK: { tone: 'warning', title: 'At risk' },
    CLUSTER_HEALTH_NO_WRITES: { tone: 'bad', title: 'No writes' },
  };
  const { tone, title } = $derived(HEALTH[verdict.health] ?? { tone: 'neutral' as Tone, title: 'Unknown' });
  /** Every second part is a command. */
  const nextStep = $derived(verdict.next_step ? sentence(verdict.next_step).split('`') : []);
</script>

<section class={['verdict', tone, { answer: !isBrief, isProblem: tone === 'warning' || tone === 'bad' }]} aria-label="Health status">
  <!-- Only the state is announced: the cause can contain a time, which changes with each request. -->
  <p role="status"><State {tone}><strong>{isBrief ? `Cluster: ${title.toLowerCase()}` : title}</strong></State></p>
  <p class="data">
    {sentence(verdict.cause)}
    {#if isBrief}<a href={router.to('cluster')}>Show the cluster</a>{/if}
  </p>
  {#if nextStep.length > 0}
    <p class="data">
      <span class="strong">Next step:</span>
      {#each nextStep as part, place (place)}{#if place % 2 === 1}<code>{part}</code>{:else}{part}{/if}{/each}
    </p>
  {/if}
</section>

<style>
  .verdict {
    display: grid;
    gap: 4px;
  }

  .warning {
    --tone: var(--warning);
  }

  .bad {
    --tone: var(--bad);
  }

  .isProblem {
    padding: 12px 16px;
    border: 1px solid color-mix(in srgb, var(--tone) 40%, transparent);
    border-radius: 8px;
    background: color-mix(in srgb, var(--tone) 6%, var(--panel));
  }

  code {
    display: inline-block;
    padding: 0 4px;
    border-radius: 4px;
    background: color-mix(in srgb, var(--text) 7%, transparent);
  }
</style>
