<!-- Approves a step of a run, beside the effect of what then runs without a further approval. -->
<script lang="ts">
  import type { Plan } from '../../api/configuration';
  import { get, path } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import PlanView from '../../configuration/PlanView.svelte';
  import Action from '../../parts/Action.svelte';
  import { command } from '../../parts/command';
  import Loaded from '../../parts/Loaded.svelte';
  import type { Run, RunStep } from './incident';

  interface Props {
    run: Run;
    step: RunStep;
    note: string;
    onclose: () => void;
    ondone: () => void;
  }
  const { run, step, note, onclose, ondone }: Props = $props();

  const WORK: Record<string, string> = {
    person: 'A person does this',
    request: 'Sends a request to the endpoint',
    check: 'Checks a query',
    revert: 'Reverts the change of an earlier step',
  };

  const address = $derived(path`/v1/runs/${String(run.number)}`);
  const steps = $derived.by(() => {
    const later = run.steps.slice(run.steps.findIndex((one) => one.id === step.id));
    const next = later.findIndex((one, place) => place > 0 && one.approvals > one.approved_by.length);
    return next < 0 ? later : later.slice(0, next);
  });
  /** As text: the run is read again every few seconds. */
  const changing = $derived(JSON.stringify(steps.filter((one) => one.kind === 'change').map((one) => one.id)));
  const plans = new Resource(() => {
    const [wanted, ids] = [`${address}/plan`, JSON.parse(changing) as string[]];
    return async (signal) => {
      const found = new Map<string, Plan>();
      // A tenant makes only a few plans at the same time.
      for (const id of ids) found.set(id, await get<Plan>(wanted, { query: { step: id }, signal }));
      return found;
    };
  }, ['config']);
</script>

{#snippet effect()}
  <Loaded of={plans}>
    {#snippet children(found)}
      {#each steps as one, place (one.id)}
        {const plan = $derived(found.get(one.id))}
        <section class="form">
          <h3 class="data">{place > 0 ? 'Then ' : ''}{one.id} <span class="muted">{one.description}</span></h3>
          {#if plan}<PlanView {plan} isWhole />
          {:else}<p class="data">{WORK[one.kind] ?? one.kind}{#if one.command}: <code>{one.command}</code>{/if}</p>{/if}
        </section>
      {/each}
    {/snippet}
  </Loaded>
{/snippet}

<Action
  title="Approve the step {step.id}?"
  action="Approve"
  path="{address}/confirm"
  body={{ step: step.id, confirmation: 'approve', note }}
  isReviewed={!!plans.data && !plans.problem && !plans.isOther}
  commands={[command(run.kind, 'approve', String(run.number), step.id)]}
  {effect}
  {onclose}
  {ondone}
/>
