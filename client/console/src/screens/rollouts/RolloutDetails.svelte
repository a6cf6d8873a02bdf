<!-- One rollout: its steps, the evidence, and the controls. -->
<script lang="ts">
  import { readWaitingPlan } from '../../api/configuration';
  import type { Api } from '../../api/description';
  import { May, onLayer } from '../../api/may.svelte';
  import { get, path, Problem, send } from '../../api/request';
  import { repeat, Resource } from '../../api/resource.svelte';
  import PlanView from '../../configuration/PlanView.svelte';
  import Action from '../../parts/Action.svelte';
  import { clock } from '../../parts/clock.svelte';
  import { command } from '../../parts/command';
  import { count, duration, personOf } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import ProblemNote from '../../parts/ProblemNote.svelte';
  import Screen from '../../parts/Screen.svelte';
  import { shortcuts } from '../../parts/shortcuts.svelte';
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import Continue from './Continue.svelte';
  import { audience, condition, progress, type Rollout, secondsLeft, toneOf, using } from './rollout';

  const { change }: { change: string } = $props();

  /** Instances report to their members every few seconds. */
  const PERIOD_MS = 2_000;
  /** The accepted chance of a false alarm, unless the plan has another one. */
  const FALSE_ALARMS = 0.01;

  const found = new Resource(
    () => async (signal) => (await get<Api['ShowRolloutResponse']>(path`/v1/rollouts/${change}`, { signal })).rollout,
    ['changes', 'config'],
  );
  const rollout = $derived(found.data ?? undefined);
  const isActive = $derived(rollout?.status === 'running' || rollout?.status === 'paused');
  repeat(found, PERIOD_MS, () => isActive);

  const planned = new Resource(() => (isActive ? (signal) => readWaitingPlan(change, signal) : undefined), ['changes', 'config']);
  /** Nobody brings the change to more instances without seeing it. */
  const isSeen = $derived(!!planned.data && !planned.isOther);

  const first = $derived(rollout?.documents[0]);
  const may = new May(() => {
    if (!rollout) return undefined;
    const layer = first && { ...first, place: first.environment ? `environment/${first.environment}` : 'defaults' };
    return { apply: onLayer('apply', layer), approve: onLayer('approve', layer) };
  });
  const gate = $derived(rollout?.plan?.steps[rollout.step - 1]?.gate ?? '');
  /** The evidence at which the rollout is aborted. */
  const limit = $derived(1 / (rollout?.plan?.false_alarms || FALSE_ALARMS));

  const asked = $derived(router.get('do'));
  const ask = (wanted: 'approve' | 'resume' | 'abort' | 'finish' | undefined) => router.change({ do: wanted });
  let problem = $state.raw<Problem>();
  let isBusy = $state(false);

  async function pause(): Promise<void> {
    isBusy = true;
    problem = undefined;
    try {
      await send('POST', path`/v1/rollouts/${change}/pause`);
    } catch (error) {
      problem = Problem.from(error);
    }
    found.refresh();
    isBusy = false;
  }

  function press(event: KeyboardEvent): void {
    if (shortcuts.letter(event) !== 's' || !isActive || !may.is('apply')) return;
    event.preventDefault();
    ask('abort');
  }

  function stateOf(index: number, { step, status }: Rollout): { tone: 'good' | 'pending' | 'warning' | 'neutral'; text: string } {
    if (status === 'completed' || step === 0 || index + 1 < step) return { tone: 'good', text: 'done' };
    if (index + 1 > step) return { tone: 'neutral', text: 'later' };
    return status === 'running' ? { tone: 'pending', text: 'now' } : { tone: 'warning', text: status };
  }
</script>

<svelte:window onkeydown={press} />

{#snippet effect()}
  <Loaded of={planned}>
    {#snippet children(plan)}<PlanView {plan} isWhole isBrief />{/snippet}
  </Loaded>
{/snippet}

<Screen title="Rollout of {change}" command={command('rollout', 'show', change)}>
  {#snippet actions()}
    <a class="button quiet" href={router.to('rollouts')}>All rollouts</a>
    {#if isActive && rollout}
      {#if gate === 'approval' && may.is('approve')}
        <button class="button" type="button" onclick={() => ask('approve')}>Approve the next step…</button>
      {/if}
      {#if may.is('apply')}
        {#if rollout.status === 'running'}
          <button class="button" type="button" disabled={isBusy} onclick={pause}>Pause</button>
        {:else}
          <button class="button primary" type="button" onclick={() => ask('resume')}>Resume…</button>
        {/if}
        <button class="button" type="button" onclick={() => ask('finish')}>Finish now…</button>
        <button class="button danger" type="button" onclick={() => ask('abort')}>Stop…</button>
      {/if}
    {/if}
  {/snippet}

  {#if problem}<ProblemNote {problem} />{/if}
  <Loaded of={found}>
    {#snippet children(data)}
      {#if data}
        {const left = $derived(secondsLeft(data, clock.now))}
        <div class="stack">
          <section aria-live="polite">
            <p><State tone={toneOf(data.status)}><strong class="now data">{data.status}, {progress(data)}</strong></State></p>
            {#if data.explanation}<p class="data">{data.explanation}</p>{/if}
            {#if isActive}
              <p class="data">
                {#if left > 0}{duration(left)} left in this step{:else}The time of this step is over{/if}{data.waits_for ? `; it waits for ${data.waits_for}` : ''}.
              </p>
            {/if}
          </section>

          {#if isActive}
            <section class="form">
              <h2>Effect</h2>
              {@render effect()}
            </section>
          {/if}

          {#if data.instances}
            <section class="form">
              <h2>Evidence</h2>
              <dl class="facts">
                <div><dt>Instances with the new values</dt><dd>{using(data)}</dd></div>
                <div>
                  <dt>Rejected the new values</dt>
                  <dd>{#if data.instances.rejected > 0}<State tone="bad">{count(data.instances.rejected)}</State>{:else}none{/if}</dd>
                </div>
                <div><dt>Requests in this step</dt><dd>{data.requests > 0 ? count(data.requests) : 'not counted'}</dd></div>
                <div><dt>Errors of all instances</dt><dd>{count(data.errors)}</dd></div>
                <div>
                  <dt>Evidence that the change causes errors</dt>
                  <dd>
                    <State tone={data.error_evidence * 10 > limit ? 'bad' : data.error_evidence > 1 ? 'warning' : 'good'}>
                      {data.error_evidence * 10 > limit ? 'strong' : data.error_evidence > 1 ? 'weak' : 'none'}
                      <span class="muted">({data.error_evidence.toFixed(1)}; the rollout stops at {count(Math.round(limit))})</span>
                    </State>
                  </dd>
                </div>
              </dl>
              {#if data.cannot_see}
                <p class="data"><State tone="warning">The rollout cannot see {data.cannot_see}.</State></p>
              {/if}
              {#if data.lost.length > 0}<p class="data">Lost in this step: {data.lost.join(', ')}</p>{/if}
              {#if data.instances.crashed.length > 0}
                <p class="data"><State tone="bad">Crashed with the new values: {data.instances.crashed.join(', ')}</State></p>
              {/if}
              {#if data.instances.unheard.length > 0}
                <p class="muted data">No complete answer from {data.instances.unheard.join(', ')}, so instances may be missing.</p>
              {/if}
            </section>
          {/if}

          {#if data.plan}
            <section class="form">
              <h2>Steps</h2>
              <Table>
                <table>
                  <thead><tr><th class="number">Step</th><th>Instances</th><th class="wide">Until the next step</th><th>State</th></tr></thead>
                  <tbody>
                    {#each data.plan.steps as step, index (index)}
                      {const state = $derived(stateOf(index, data))}
                      <tr aria-current={index + 1 === data.step ? 'step' : undefined}>
                        <td class="number">{index + 1}</td>
                        <td class="data strong">{audience(step)}</td>
                        <td>{condition(step)}</td>
                        <td><State tone={state.tone}>{state.text}</State></td>
                      </tr>
                    {/each}
                  </tbody>
                </table>
              </Table>
            </section>
          {/if}

          <section class="form">
            <h2>Changes</h2>
            <ul>
              {#each data.documents as one (`${one.application}/${one.document}@${one.environment}`)}
                <li>
                  <a class="data" href={router.to('documents', { app: one.application || '*', doc: one.document, env: one.environment })}>
                    {one.application || '*'}/{one.document}{one.environment ? ` in ${one.environment}` : ''}
                  </a>
                </li>
              {/each}
            </ul>
            <p>
              {#if data.status === 'completed'}<a href={router.to('changes', { applied: change })}>Show the values</a>
              {:else}<a href={router.to('changes', { waiting: change })}>Show the values</a>{/if}
            </p>
          </section>

          <section class="form">
            <h2>History</h2>
            <Table>
              <table>
                <thead><tr><th>Time</th><th>State</th><th>Step</th><th class="wide">By</th></tr></thead>
                <tbody>
                  {#each data.transitions.toReversed() as one, place (place)}
                    <tr>
                      <td><When unixMs={one.unix_ms} /></td>
                      <td class="data"><State tone={toneOf(one.status)}>{one.status}{one.reason ? `: ${one.reason}` : ''}</State></td>
                      <td>{one.step > 0 ? one.step : 'all instances'}</td>
                      <td class="data">{personOf(one.who)}</td>
                    </tr>
                  {/each}
                </tbody>
              </table>
            </Table>
          </section>
        </div>
      {/if}
    {/snippet}
  </Loaded>
</Screen>

{#if (asked === 'approve' || asked === 'resume') && rollout}
  <Continue {rollout} verb={asked} {effect} isReviewed={isSeen || asked === 'resume'} onclose={() => (ask(undefined), found.refresh())} />
{:else if asked === 'abort'}
  <Action
    title="Stop this rollout?"
    action="Stop"
    isDangerous
    path={`${path`/v1/rollouts/${change}`}/abort`}
    body={{}}
    commands={[command('rollout', 'abort', change)]}
    onclose={() => ask(undefined)}
    ondone={() => (ask(undefined), found.refresh())}
  >
    <p>All instances use the committed values again. The change is still pending, so nothing must be undone.</p>
  </Action>
{:else if asked === 'finish'}
  <Action
    title="Commit the change now?"
    action="Commit"
    path={`${path`/v1/rollouts/${change}`}/finish`}
    body={{}}
    commands={[command('rollout', 'finish', change)]}
    {effect}
    onclose={() => ask(undefined)}
    ondone={() => (ask(undefined), found.refresh())}
  >
    <p>All instances use the new values immediately, without the remaining steps.</p>
  </Action>
{/if}

<style>
  .now {
    font-size: 16px;
    line-height: 24px;
  }

  ul {
    display: grid;
    gap: 4px;
  }
</style>
