<!-- Turns a feature on in one change: enables the flag, and gives it to everybody if its rules give it to nobody. -->
<script lang="ts">
  import { untrack } from 'svelte';

  import Review from '../../configuration/Review.svelte';
  import Dialog from '../../parts/Dialog.svelte';
  import ProblemNote from '../../parts/ProblemNote.svelte';
  import State from '../../parts/State.svelte';
  import { router } from '../../router.svelte';
  import { hasAudience, isDisabled, isOffVariant, lastRuleOf } from './flag';
  import { Prepared } from './operation.svelte';
  import { type FlagState, isOn, stateText } from './state';

  const { of, onclose }: { of: FlagState; onclose: () => void } = $props();

  // The steps are chosen once. A kill switch that somebody presses meanwhile must not be lifted by a dialog that did not show it.
  const { application, environment, name, flag } = untrack(() => of);
  const place = environment ? `environment/${environment}` : 'defaults';
  const title = `Turn on ${name} in ${environment || 'defaults'}`;
  const address = (action: string) => router.to('flags', { app: application, flag: name, env: environment, do: action });

  const variants = Object.keys(flag.variants).filter((one) => !isOffVariant(flag, one));
  let variant = $state(variants.find((one) => flag.variants[one] === true) ?? variants[0]);
  /** An enabled flag can also be off because its conditions match nobody. */
  const needsRule = !hasAudience(flag) || (!isDisabled(flag) && !flag.requires?.length);

  let isDone = $state(false);
  const isAlready = $derived(!isDone && isOn(of));
  const isChanged = $derived(!isDone && JSON.stringify(of.flag) !== JSON.stringify(flag));
  const isOpen = $derived(!isDone && !isAlready && !isChanged);

  // The rule comes first, because its edit expects the present revision of the layer.
  const steps = [
    new Prepared(() => (isOpen && needsRule && variant ? { application, place, name, rule: { rule: lastRuleOf(flag), serve: variant, percent: '100', enabled: true } } : undefined)),
    new Prepared(() => (isOpen && flag.enabled === false ? { application, place, name, switch: { on: true, everywhere: false } } : undefined)),
    new Prepared(() => (isOpen && flag.killed ? { application, place: 'defaults', name, switch: { on: true, everywhere: true } } : undefined)),
  ];
  const problem = $derived(steps.find((step) => step.problem)?.problem);
  const edits = $derived(isOpen && !problem && !steps.some((step) => step.isMissing) ? steps.flatMap((step) => step.edits) : []);
</script>

<Dialog {title} {onclose}>
  <div class="form">
    {#if isAlready}
      <p class="data" role="status"><State tone="good"><strong>Already on: {stateText(of)}</strong></State></p>
    {:else if isChanged}
      <p role="alert"><State tone="warning">Somebody has changed this flag meanwhile. Close this dialog to see its state.</State></p>
    {:else if !isDone}
      {#if flag.killed}<p><State tone="warning">The flag is disabled everywhere. This also ends that kill switch for the other environments.</State></p>{/if}
      {#if !variant}
        <p>The flag has no variant that turns the feature on. <a href={address('details')}>Add a variant…</a></p>
      {:else if needsRule}
        {#if variants.length > 1}
          <label class="field">
            <span>Variant</span>
            <select class="input" bind:value={variant}>
              {#each variants as one (one)}<option>{one}</option>{/each}
            </select>
          </label>
        {/if}
        <p class="muted">No rule gives the feature to anybody yet, so this rolls it out to 100 %. <a href={address('rollout')}>Choose a percentage instead…</a></p>
      {/if}
      {#each flag.requires ?? [] as one (one.flag)}
        <p class="data">
          Users get it only if <a href={router.to('flags', { app: application, flag: one.flag, env: environment })}>{one.flag}</a> is {one.variants.join(' or ')} for them.
        </p>
      {/each}
      {#if problem}<ProblemNote {problem} />{/if}
    {/if}
    <Review {edits} isOutdated={steps.some((step) => step.isOutdated)} name="turn on {application} {place} {name}" suggestion={title} oncancel={onclose} ondone={() => (isDone = true)} />
  </div>
</Dialog>
