<!-- The waiting changes with their effects. Small ones are approved and applied here, larger ones must be opened first. -->
<script lang="ts">
  import { awaits, hasDeclined, objectionsOf } from '../../api/approval';
  import { hashOf, permittedBy, WHEN_APPROVED } from '../../api/configuration';
  import { changePath } from '../../api/may.svelte';
  import { Problem } from '../../api/request';
  import { isShort, missingText, needsApproval, needsOf } from '../../configuration/effects';
  import { type Pending, titleOfChange } from '../../configuration/pending';
  import PlanView from '../../configuration/PlanView.svelte';
  import Sentences from '../../configuration/Sentences.svelte';
  import Ticket from '../../configuration/Ticket.svelte';
  import WhoCan from '../../configuration/WhoCan.svelte';
  import { clock } from '../../parts/clock.svelte';
  import { identityOf, personOf } from '../../parts/format';
  import More from '../../parts/More.svelte';
  import ProblemNote from '../../parts/ProblemNote.svelte';
  import State from '../../parts/State.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { sharedTasks } from '../../shell/tasks.svelte';
  import Decline from './Decline.svelte';
  import { decide, type Decision, isReady, reviewer } from './decision';

  const { changes, ondone }: { changes: readonly Pending[]; ondone: (change: Pending, decision: Decision) => void } = $props();

  const rollouts = sharedTasks().activeRollouts;
  let shown = $state(100);
  let isBusy = $state(false);
  let failed = $state.raw<{ id: string; problem: Problem }>();
  const me = $derived(reviewer());

  /** Changes that the user can approve come first. */
  const sorted = $derived(changes.toSorted((a, b) => Number(canApprove(b)) - Number(canApprove(a)) || b.unix_ms - a.unix_ms));
  const canApprove = (change: Pending) => awaits(change, me) && permittedBy(change.plan).approve && !change.plan?.moved.length;
  const canDecline = (change: Pending) => change.author !== me && permittedBy(change.plan).approve && !hasDeclined(change, me);
  /** The change in the dialog. */
  const declined = $derived(router.get('do') === 'decline' ? changes.find((one) => one.id === router.get('of')) : undefined);
  const canApply = ({ id, plan }: Pending) => !!plan && !rollouts.has(id) && isReady(plan, clock.now) && permittedBy(plan).apply;
  const isSmall = ({ plan }: Pending) => !!plan && isShort(plan);
  const missing = ({ plan }: Pending) => (plan ? needsOf(plan, clock.now).filter((need) => !need.isMet) : []);

  /** What the author must ask others for. */
  function nextVerb(change: Pending): 'approve' | 'apply' | undefined {
    if (!change.plan || change.author !== me || change.plan.moved.length > 0) return undefined;
    if (objectionsOf(change).length > 0) return undefined;
    if (needsApproval(change.plan)) return 'approve';
    return isReady(change.plan, clock.now) && !permittedBy(change.plan).apply ? 'apply' : undefined;
  }

  async function act(change: Pending, decision: 'approve' | 'apply'): Promise<void> {
    isBusy = true;
    failed = undefined;
    try {
      await decide(change.id, decision, change.plan ? hashOf(change.plan) : change.hash);
      ondone(change, decision);
    } catch (error) {
      failed = { id: change.id, problem: Problem.from(error) };
    }
    isBusy = false;
  }
</script>

<ul>
  {#each sorted.slice(0, shown) as change (change.id)}
    {@const verb = nextVerb(change)}
    {@const path = changePath(change.items)}
    <li>
      <div class="text">
        <p class="data"><a class="strong" href={router.to('changes', { waiting: change.id })}>{change.reason || `Change ${change.id}`}</a></p>
        {#if change.plan && isSmall(change)}<div class="values"><PlanView plan={change.plan} isWhole isBrief isRow /></div>
        {:else}<div class="values"><Sentences of={change.description} limit={2} /></div>{/if}
        <p class="muted data">
          <bdi>{identityOf(change.author_name || change.author)}</bdi>, <When unixMs={change.unix_ms} />{#if change.ticket}, <Ticket ticket={change.ticket} />{/if}
        </p>
        {#each objectionsOf(change) as one (one.who)}
          <p class="data"><State tone="bad">declined by <bdi>{personOf(one.who_name || one.who)}</bdi></State>: {one.text}</p>
        {/each}
        {#if rollouts.has(change.id)}<p><State tone="neutral"><span>is being <a href={router.to('rollouts', { change: change.id })}>rolled out</a></span></State></p>
        {:else if change.plan?.moved.length}<p><State tone="warning">must be proposed again: others have changed the same values</State></p>
        {:else if change.not_before_unix_ms === WHEN_APPROVED || change.plan?.trigger === 'approval'}<p><State tone="neutral">is applied when approved</State></p>
        {:else if change.plan && isReady(change.plan, clock.now)}<p><State tone="good">can be applied</State></p>{/if}
        {#if missing(change).length > 0}<p class="data"><State tone="pending">needs {missingText(missing(change))}</State></p>{/if}
        {#if verb && path}<WhoCan {path} {verb} author={change.author} />{/if}
        {#if failed?.id === change.id}<ProblemNote problem={failed.problem} />{/if}
      </div>
      <div class="row">
        {#if !isSmall(change) && (canApprove(change) || canApply(change))}
          <a class="button" href={router.to('changes', { waiting: change.id })}>Read it first…</a>
        {:else}
          {#if canApprove(change)}
            <button class="button" class:primary={!canApply(change)} type="button" disabled={isBusy} aria-label="Approve {titleOfChange(change)}" onclick={() => act(change, 'approve')}>Approve</button>
          {/if}
          {#if canDecline(change)}
            <button class="button" type="button" disabled={isBusy} aria-label="Decline {titleOfChange(change)}" onclick={() => router.change({ do: 'decline', of: change.id })}>Decline…</button>
          {/if}
          {#if canApply(change)}
            <button class="button primary" type="button" disabled={isBusy} aria-label="Apply {titleOfChange(change)}" onclick={() => act(change, 'apply')}>Apply</button>
          {/if}
        {/if}
      </div>
    </li>
  {/each}
</ul>
<More bind:shown all={sorted.length} of="changes" />
{#if declined}
  {@const { id } = declined}
  {#key id}
    <Decline
      {id}
      title={titleOfChange(declined)}
      hash={declined.plan?.hash ?? declined.hash}
      ondone={() => ondone(declined, 'decline')}
      onclose={() => router.change({ do: undefined, of: undefined })}
    />
  {/key}
{/if}

<style>
  li {
    display: flex;
    flex-wrap: wrap;
    align-items: start;
    gap: 4px 16px;
    padding: 12px 0;
    border-bottom: 1px solid var(--line);
  }

  .values {
    max-width: 640px;
    margin: 4px 0;
  }

  .text {
    flex: 1 1 240px;
    min-width: 0;
  }
</style>
