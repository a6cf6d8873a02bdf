<!-- A change that waits: its plan, comments, and approving, declining, applying or withdrawing it. -->
<script lang="ts">
  import { awaits, deniedEnvironments, hasDeclined, objectionsOf } from '../../api/approval';
  import { hashOf, permittedBy, readApplied, readWaitingPlan } from '../../api/configuration';
  import { changePath, May, onChange } from '../../api/may.svelte';
  import { Problem } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import AskFor from '../../configuration/AskFor.svelte';
  import { outcome } from '../../configuration/outcome.svelte';
  import { titleOfChange } from '../../configuration/pending';
  import PlanView from '../../configuration/PlanView.svelte';
  import Ticket from '../../configuration/Ticket.svelte';
  import { clock } from '../../parts/clock.svelte';
  import { command } from '../../parts/command';
  import { identityOf } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import ProblemNote from '../../parts/ProblemNote.svelte';
  import Screen from '../../parts/Screen.svelte';
  import { shortcuts } from '../../parts/shortcuts.svelte';
  import State from '../../parts/State.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { sharedTasks } from '../../shell/tasks.svelte';
  import Decline from './Decline.svelte';
  import { decide, type Decision, isReady, reviewer } from './decision';
  import Remarks from './Remarks.svelte';
  import StartRollout from './StartRollout.svelte';

  const { id }: { id: string } = $props();

  const plan = new Resource(() => (signal) => readWaitingPlan(id, signal), ['changes', 'config', 'access']);
  const isGone = $derived(plan.problem?.status === 404);
  const rollouts = sharedTasks().activeRollouts;
  // Links in messages are often opened after the change has been applied.
  const applied = new Resource(() => (isGone ? (signal) => readApplied(id, signal) : undefined), ['config']);
  $effect(() => {
    if (applied.data) router.change({ waiting: undefined, applied: id, do: undefined });
  });
  const may = $derived(permittedBy(plan.data));
  const reading = new May(() => plan.data && { values: onChange('read', plan.data.items) });
  const me = $derived(reviewer());
  /** Every decision covers the version that was shown first. If the content or its effect changes, they must look again. */
  let seen = $state('');
  let isBusy = $state(false);
  let hasApprovedHere = $state(false);
  let problem = $state.raw<Problem>();

  $effect(() => {
    if (plan.data && seen === '') seen = hashOf(plan.data);
  });

  const isOther = $derived(!!plan.data && seen !== '' && hashOf(plan.data) !== seen);
  const isOwn = $derived(plan.data?.author === me);
  const isComplete = $derived(!!plan.data && isReady(plan.data, clock.now));
  const canApply = $derived(isComplete && !rollouts.has(id) && may.apply && !isOther);
  const canApprove = $derived(!!plan.data && may.approve && awaits(plan.data, me) && !isOther && plan.data.moved.length === 0);
  const objections = $derived(plan.data ? objectionsOf(plan.data) : []);
  const canDecline = $derived(!!plan.data && may.approve && !isOwn && !isOther && !hasDeclined(plan.data, me));
  const canRebase = $derived(may.propose && (!!plan.data?.moved.length || (isOwn && objections.length > 0)));
  const isApproved = $derived(!!plan.data?.approvals.some(({ who }) => who === me));
  const close = () => router.change({ do: undefined });

  async function act(verb: Decision): Promise<void> {
    isBusy = true;
    problem = undefined;
    // An operator applies changes whose pages they may not open afterwards.
    const isClosed = reading.isForbidden('values') && !may.approve;
    const description = plan.data?.description;
    try {
      await decide(id, verb, seen);
      hasApprovedHere = verb === 'approve';
      if (verb === 'rebase') seen = '';
      if (verb === 'apply' && isClosed) {
        router.open(router.to('changes'));
        outcome.show({ text: 'The change is in force.', description, address: router.to('changes', { view: 'applied' }), warnings: [] });
      } else if (verb === 'apply') router.open(router.to('changes', { applied: id }));
      else if (verb === 'withdraw') router.open(router.to('changes'));
      else plan.refresh();
    } catch (error) {
      problem = Problem.from(error);
      plan.refresh();
    }
    isBusy = false;
  }

  /** The button that has approved is disabled now, so its result gets the focus. */
  const takeFocus = (note: HTMLElement) => void (hasApprovedHere && note.focus());

  function press(event: KeyboardEvent): void {
    const letter = shortcuts.letter(event);
    if (isBusy) return;
    if (letter === 'a' && canApprove) void act('approve');
    else if (letter === 'x' && canApply) void act('apply');
    else return;
    event.preventDefault();
  }
</script>

<svelte:window onkeydown={press} />

<Screen title={plan.data?.reason || `Change ${id}`} command={command('change', 'plan', id)}>
  {#snippet actions()}
    <!-- Buttons are disabled instead of removed. Otherwise an action of somebody else would move another one under the pointer. -->
    {#if plan.data}
      {#if may.approve && !isOwn}
        <button class={['button', { primary: canApprove && !isComplete }]} type="button" disabled={isBusy || !canApprove} onclick={() => act('approve')}>Approve</button>
        <button class="button" type="button" disabled={isBusy || !canDecline} onclick={() => router.change({ do: 'decline' })}>Decline…</button>
      {/if}
      {#if may.apply}
        <button class={['button', { primary: canApply }]} type="button" disabled={isBusy || !canApply} onclick={() => act('apply')}>Apply</button>
        <button class="button" type="button" disabled={isBusy || !canApply} onclick={() => router.change({ do: 'rollout' })}>Roll out…</button>
      {/if}
      {#if may.propose}
        <button class="button danger" type="button" disabled={isBusy || isOther} onclick={() => act('withdraw')}>Withdraw</button>
      {/if}
    {/if}
  {/snippet}

  <div class="stack">
    {#if problem && problem.status !== 404}<ProblemNote {problem} />{/if}
    {#if isOther}
      <div class="card row" role="alert">
        <State tone="warning">The change or its effect is not what you were looking at any more. Read it again.</State>
        <button class="button" type="button" onclick={() => (seen = '')}>I have read it</button>
      </div>
    {/if}
    {#if !isGone}
      <Loaded of={plan}>
        {#snippet children(data)}
          {const path = $derived(changePath(data.items))}
          <div class="stack">
            {#if canApprove && deniedEnvironments(data)}
              <p class="data"><State tone="warning">Your approval will not count for {deniedEnvironments(data)}: you may not approve everything that changes there.</State></p>
            {:else if canApprove && data.effects_hidden > 0}
              <p><State tone="warning">It also changes documents that you may not see. Where it does, it needs the approval of somebody who may approve those, too.</State></p>
            {/if}
            {#if isApproved}
              <p class="data approved" role="status" tabindex="-1" {@attach takeFocus}>
                {#if deniedEnvironments(data)}<State tone="warning">Your approval does not count for {deniedEnvironments(data)}.</State>
                {:else}<State tone="good">You have approved this change.</State>{/if}
              </p>
            {/if}
            {#each objections as one (one.who)}
              <p class="data" role="alert"><State tone="bad"><strong>Declined by <bdi>{identityOf(one.who_name || one.who)}</bdi></strong></State>: {one.text}</p>
            {/each}
            <PlanView plan={data} isWhole />
            <dl class="facts">
              <div><dt>Name</dt><dd class="data">{id}</dd></div>
              <div><dt>Author</dt><dd class="data">{identityOf(data.author_name || data.author) || 'unknown'}{isOwn ? ' (you)' : ''}</dd></div>
              <div>
                <dt>Approved by</dt>
                <dd class="data">
                  {#each data.approvals as approval (approval.who)}<div><bdi>{identityOf(approval.who_name || approval.who)}</bdi>, <When unixMs={approval.unix_ms} /></div>
                  {:else}nobody yet{/each}
                </dd>
              </div>
              {#if data.ticket}<div><dt>Ticket</dt><dd><Ticket ticket={data.ticket} /></dd></div>{/if}
              <div><dt>Hash</dt><dd class="data" title={hashOf(data)}>{hashOf(data).slice(0, 12)}…</dd></div>
            </dl>
            {#if rollouts.has(id)}
              <p><State tone="neutral"><span>This change is being <a href={router.to('rollouts', { change: id })}>rolled out</a>. The rollout applies it at its end.</span></State></p>
            {:else if data.moved.length > 0}
              <p><State tone="warning">It cannot be applied until it is proposed again, which replaces what others have set for the same values or rules.</State></p>
            {:else if data.trigger === 'approval'}<p><State tone="pending">It is applied as soon as it has all approvals.</State></p>
            {:else if canApprove && data.trigger === 'request'}<p class="muted">Approving does not apply it.</p>{/if}
            {#if canRebase}
              <div><button class="button primary" type="button" disabled={isBusy || isOther} onclick={() => act('rebase')}>Propose again on the current configuration</button></div>
            {/if}
            {#if isOwn && !isComplete && objections.length === 0}
              <div>
                <p class="muted">Somebody else must approve your change.</p>
                {#if path}<AskFor title={titleOfChange({ ...data, id })} address={router.to('changes', { waiting: id })} {path} />{/if}
              </div>
            {/if}
            <Remarks {id} remarks={data.remarks ?? []} mayComment={may.approve || may.propose} ondone={() => plan.refresh()} />
          </div>
        {/snippet}
      </Loaded>
    {:else if applied.problem && applied.problem.status !== 404}
      <ProblemNote problem={applied.problem} />
    {:else}
      <!-- The last approval can apply a change, so its absence is no error. -->
      <p class="muted" role="status">This change is no longer pending.{applied.problem ? ' It may have been withdrawn.' : ''}</p>
    {/if}
  </div>
</Screen>

{#if router.get('do') === 'rollout'}<StartRollout change={id} {seen} onclose={close} />{/if}
{#if router.get('do') === 'decline' && plan.data}
  <Decline {id} title={titleOfChange({ ...plan.data, id })} hash={seen} ondone={() => plan.refresh()} onclose={close} />
{/if}

<style>
  .approved {
    outline: none;
  }
</style>
