<!-- Reviews edits before they are written: their plan, a reason, and applying or proposing them. -->
<script lang="ts">
  import { type Edit, nextStage, type Plan, plan, type Unreached as UnreachedValue, WHEN_APPROVED } from '../api/configuration';
  import { chosenEnvironment } from '../api/environment.svelte';
  import { RawJson, write } from '../api/json';
  import { MayChange } from '../api/may.svelte';
  import { post, Problem, URGENT } from '../api/request';
  import { Resource } from '../api/resource.svelte';
  import { clock } from '../parts/clock.svelte';
  import { Fields } from '../parts/fields.svelte';
  import { localTime, time } from '../parts/format';
  import Loaded from '../parts/Loaded.svelte';
  import ProblemNote from '../parts/ProblemNote.svelte';
  import { Settled } from '../parts/settled.svelte';
  import State from '../parts/State.svelte';
  import { router } from '../router.svelte';
  import type { Asked } from './AskFor.svelte';
  import Done, { type Result } from './Done.svelte';
  import { missingText, needsApproval, needsOf } from './effects';
  import Emergency from './Emergency.svelte';
  import { environmentsOf, titleOfChange } from './pending';
  import PlanView from './PlanView.svelte';
  import Unreached from './Unreached.svelte';

  interface Props {
    edits: Edit[];
    /** For edits that the server prepares: whether they belong to an earlier state of the form. The user has paused already. */
    isOutdated?: boolean | undefined;
    /** What is changed: the typed reason is kept under this name until the change is made. */
    name: string;
    /** The suggested reason. */
    suggestion?: string;
    /** What the button of an emergency does, for example "Switch off now". The form is then above the effect, and the reason has the focus. */
    emergency?: string | undefined;
    /** Whether the buttons are above the effect, for changes that the user knows already and that are long. */
    isLong?: boolean;
    /** Called with each plan, or with the reason why there is none. */
    onplan?: (plan: Plan | undefined, problem: Problem | undefined) => void;
    /** Called by the button "Cancel", or "Close" after the change. Without it, there is no such button. */
    oncancel?: () => void;
    /** Called after the change was applied or proposed. */
    ondone?: (result: Result) => void;
  }
  const { edits: own, isOutdated, name, suggestion = '', emergency, isLong = false, onplan, oncancel, ondone }: Props = $props();
  const chosen = chosenEnvironment();
  const headers = $derived(emergency ? URGENT : {});

  /** Overrides that the user removes, so that the change arrives there, too. */
  let followed = $state.raw<UnreachedValue[]>([]);
  /** Whether the change itself is in force, and only these remain. */
  let isRest = $state(false);
  // The value is set first, so that the removal also succeeds if somebody else was faster.
  const removals = $derived(followed.flatMap(({ layer, path }): Edit[] => (layer ? [{ set_path: { layer, path, value: new RawJson('null') } }, { unset_path: { layer, path } }] : [])));
  const edits = $derived(isRest ? removals : own.length > 0 ? [...own, ...removals] : []);

  const written = $derived(write(edits));
  const settled = new Settled(() => written, (() => (isOutdated === undefined ? undefined : 0))());
  const form = new Fields((() => `review ${name}`)(), { reason: '', ticket: '', time: '', isAutomatic: false });
  const fields = $derived(form.values);
  let isBusy = $state(false);
  let problem = $state.raw<Problem>();
  let done = $state.raw<Result>();

  const planned = new Resource(() => {
    const asked = new RawJson(settled.value);
    return asked.text === '[]' ? undefined : (signal) => plan(asked, signal, headers);
  }, ['config']);
  const current = $derived(planned.data);
  $effect(() => onplan?.(current, planned.problem));
  /** Not while it is read again after changes of others: a button would lose the focus. The server checks the edits anyway. */
  const isSettled = $derived((isRest || !isOutdated) && settled.isCurrent && !planned.isOther);
  const isPossible = $derived(
    isSettled && !planned.problem && !!current && current.violations.length === 0 && current.items.length > 0,
  );

  const may = new MayChange(() => edits);
  const firstLayer = $derived(current?.items.find((item) => item.layer)?.layer);
  const missing = $derived(current ? needsOf(current, clock.now).filter((need) => !need.isMet) : []);
  const isProposal = $derived(missing.length > 0 || may.isForbidden('apply'));
  /** Whether the user can apply the change although approvals are missing. */
  const canBypass = $derived(missing.length > 0 && may.is('apply') && may.is('bypass'));
  /** Whether the user asked for it. */
  let wantsBypass = $state(false);
  const isBypass = $derived(canBypass && (wantsBypass || !!emergency));

  /** The form appears after the dialog has opened. */
  const focus = (field: HTMLInputElement) => void (emergency && field.focus());

  /** When the leader applies the change, in milliseconds since 1970; zero is now. */
  const dueMs = $derived(fields.time ? new Date(fields.time).getTime() : 0);
  const isScheduled = $derived(dueMs > 0 && !isBypass);

  /** A scheduled change is applied by itself anyway. */
  const canBeAutomatic = $derived(!!current && needsApproval(current) && !isBypass && !emergency && !isScheduled && may.is('apply'));
  const isAutomatic = $derived(canBeAutomatic && fields.isAutomatic);

  function follow(value: UnreachedValue): void {
    followed = done ? [value] : [...followed, value];
    isRest ||= !!done;
    done = undefined;
  }

  type Way = 'apply' | 'propose' | 'bypass';

  function proposedText(): string {
    if (isAutomatic) return 'The change is applied when it is approved.';
    if (!isScheduled) return 'The change waits for approval.';
    return `The change is applied at ${time(dueMs)}${missing.length > 0 ? ', if it is approved by then' : ''}.`;
  }

  /** What others must approve, if an approval is missing. */
  function askedFor(id: string): Asked | undefined {
    if (!current || !firstLayer || !missing.some(({ text }) => text.includes('approval'))) return undefined;
    const title = titleOfChange({ id, reason: fields.reason.trim() || suggestion, items: current.items });
    return { title, address: router.to('changes', { waiting: id }), layer: firstLayer };
  }

  async function submit(way: Way): Promise<void> {
    const path = way === 'propose' ? '/v1/waiting' : '/v1/changes';
    isBusy = true;
    problem = undefined;
    const used = current?.running.filter((one) => one.instances > 0);
    const unreached = current?.unreached;
    const hasNextStage = !emergency && environmentsOf(current?.items ?? []).some((name) => !!nextStage(chosen.all ?? [], name));
    const change = {
      edits,
      ticket: fields.ticket,
      reason: fields.reason.trim() || suggestion,
      ...(way === 'bypass' && { break_glass: true }),
      ...(isScheduled && { not_before_unix_ms: dueMs }),
      ...(isAutomatic && { not_before_unix_ms: WHEN_APPROVED }),
    };
    try {
      const { id, warnings } = await post<{ id: string; warnings: string[] }>(path, change, { isRepeatable: way !== 'propose', headers });
      done =
        way === 'propose'
          ? { text: proposedText(), address: router.to('changes', { waiting: id }), warnings, asked: askedFor(id) }
          : {
              text: unreached?.length ? 'The change is in force, but not everywhere.' : 'The change is in force.',
              unreached,
              address: router.to('changes', { applied: id }),
              warnings,
              used,
              undo: router.to('changes', { applied: id, do: 'undo' }),
              promote: hasNextStage ? router.to('changes', { applied: id, do: 'promote' }) : undefined,
            };
      form.close();
      ondone?.(done);
    } catch (error) {
      problem = Problem.from(error);
    }
    isBusy = false;
  }
</script>

{#snippet effect()}
  <Loaded of={planned}>
    {#snippet children(data)}<PlanView plan={emergency ? { ...data, unreached: [] } : data} hidesNeeds={isBypass} onfollow={follow} />{/snippet}
  </Loaded>
{/snippet}

{#snippet cancel()}
  {#if oncancel}<div><button class="button" type="button" onclick={oncancel}>{done ? 'Close' : 'Cancel'}</button></div>{/if}
{/snippet}

<div class="review">
  {#if done}
    <Done result={done} onfollow={follow} />
    {@render cancel()}
  {:else}
    {#if emergency}<Unreached of={current?.unreached ?? []} onfollow={follow} />{/if}
    {#each followed as one, place (place)}
      <p class="row data">
        Removes the override of {one.path} in {one.layer?.place.replace('environment/', '')}.
        {#if !isRest || place > 0}<button class="button quiet small" type="button" onclick={() => (followed = followed.toSpliced(place, 1))}>Keep it</button>{/if}
      </p>
    {/each}
    {#if !emergency && !isLong}{@render effect()}{/if}
    {#if may.isForbidden('apply') && may.isForbidden('propose')}
      {#if current}<p class="muted">You may look at the effect, but not make this change.</p>{/if}
      {@render cancel()}
    {:else if current && current.items.length > 0 && current.violations.length === 0}
      <form class="form" onsubmit={(event) => (event.preventDefault(), submit(isBypass ? 'bypass' : isProposal || isScheduled ? 'propose' : 'apply'))}>
        {#if isBypass}
          <div role="note" class="form bypass">
            <p class="data"><State tone="warning"><strong>This applies at once, without {missingText(missing)}.</strong></State></p>
            <p class="muted">The trail keeps your name and the reason, and others see that approvals were bypassed.</p>
          </div>
        {/if}
        <label class="field">
          <span>Reason</span>
          <input
            class="input"
            bind:value={fields.reason}
            required={isBypass}
            placeholder={(!isBypass && suggestion) || 'Why is this change necessary?'}
            {@attach focus}
          />
        </label>
        <label class="field">
          <span>Ticket</span>
          <input class="input" bind:value={fields.ticket} placeholder="ID or address" />
        </label>
        {#if !isBypass && !emergency && may.is('apply')}
          <label class="field">
            <span>Apply at <span class="muted">(optional)</span></span>
            <input class="input" type="datetime-local" bind:value={fields.time} min={localTime(clock.now)} />
          </label>
        {/if}
        {#if canBeAutomatic}<label class="row"><input type="checkbox" bind:checked={fields.isAutomatic} />Apply when approved</label>{/if}
        <div class="row">
          {#if isBypass}
            <button class="button danger" disabled={!isPossible || isBusy || !fields.reason.trim()}>{emergency ?? 'Apply now'}</button>
            <button class="button" type="button" disabled={!isPossible || isBusy} onclick={() => submit('propose')}>Propose for approval</button>
            {#if !emergency}<button class="button quiet" type="button" onclick={() => (wantsBypass = false)}>Back</button>{/if}
          {:else if isScheduled}
            <button class="button primary" disabled={!isPossible || isBusy}>Schedule</button>
          {:else if isProposal}
            <button class="button primary" disabled={!isPossible || isBusy}>Propose for approval</button>
            {#if canBypass}
              <button class="button" type="button" onclick={() => (wantsBypass = true)}>Apply now, without approval…</button>
            {/if}
          {:else}
            <button class="button primary" disabled={!isPossible || isBusy}>{emergency ?? 'Apply'}</button>
            <button class="button" type="button" disabled={!isPossible || isBusy} onclick={() => submit('propose')}>
              Propose only
            </button>
          {/if}
          {@render cancel()}
        </div>
        {#if missing.length > 0 && may.isForbidden('bypass') && firstLayer}<Emergency layer={firstLayer} />{/if}
      </form>
    {:else}
      {@render cancel()}
    {/if}
    {#if problem}<ProblemNote {problem} />{/if}
    {#if emergency || isLong}{@render effect()}{/if}
  {/if}
</div>

<style>
  .review {
    display: grid;
    gap: 20px;
    align-content: start;
  }

  .bypass {
    gap: 4px;
  }
</style>
