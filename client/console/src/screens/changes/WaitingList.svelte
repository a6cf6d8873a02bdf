<!-- The pending changes with their summaries. Rows move while the user points at them, so they only link to the page where a change is decided. -->
<script lang="ts">
  import { awaits, objectionsOf } from '../../api/approval';
  import { permittedBy, WHEN_APPROVED } from '../../api/configuration';
  import { changePath } from '../../api/may.svelte';
  import { missingText, needsApproval, needsOf } from '../../configuration/effects';
  import { type Pending, titleOfChange } from '../../configuration/pending';
  import Sentences from '../../configuration/Sentences.svelte';
  import Ticket from '../../configuration/Ticket.svelte';
  import WhoCan from '../../configuration/WhoCan.svelte';
  import { clock } from '../../parts/clock.svelte';
  import { identityOf, personOf } from '../../parts/format';
  import More from '../../parts/More.svelte';
  import State from '../../parts/State.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { sharedTasks } from '../../shell/tasks.svelte';
  import { isReady, reviewer } from './decision';

  const { changes }: { changes: readonly Pending[] } = $props();

  const rollouts = sharedTasks().activeRollouts;
  let shown = $state(100);
  const me = $derived(reviewer());

  /** Changes that the user can approve come first. */
  const sorted = $derived(changes.toSorted((a, b) => Number(canApprove(b)) - Number(canApprove(a)) || b.unix_ms - a.unix_ms));
  const canApprove = (change: Pending) => awaits(change, me) && permittedBy(change.plan).approve && !change.plan?.moved.length;
  const canApply = ({ id, plan }: Pending) => !!plan && !rollouts.has(id) && isReady(plan, clock.now) && permittedBy(plan).apply;
  const missing = ({ plan }: Pending) => (plan ? needsOf(plan, clock.now).filter((need) => !need.isMet) : []);

  /** What the author must ask others for. */
  function nextVerb(change: Pending): 'approve' | 'apply' | undefined {
    if (!change.plan || change.author !== me || change.plan.moved.length > 0) return undefined;
    if (objectionsOf(change).length > 0) return undefined;
    if (needsApproval(change.plan)) return 'approve';
    return isReady(change.plan, clock.now) && !permittedBy(change.plan).apply ? 'apply' : undefined;
  }
</script>

<ul>
  {#each sorted.slice(0, shown) as change (change.id)}
    {const verb = $derived(nextVerb(change))}
    {const path = $derived(changePath(change.items))}
    <li>
      <div class="text">
        <p class="data"><a class="strong" href={router.to('changes', { waiting: change.id })}>{change.reason || `Change ${change.id}`}</a></p>
        <div class="values"><Sentences of={change.description} limit={3} /></div>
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
      </div>
      {#if canApprove(change) || canApply(change)}
        <a class="button primary" href={router.to('changes', { waiting: change.id })} aria-label="Review {titleOfChange(change)}">Review…</a>
      {/if}
    </li>
  {/each}
</ul>
<More bind:shown all={sorted.length} of="changes" />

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
