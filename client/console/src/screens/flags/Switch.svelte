<!-- Enables or disables a flag, in one layer or in all environments. -->
<script lang="ts">
  import { chosenEnvironment } from '../../api/environment.svelte';
  import { RawJson } from '../../api/json';
  import { May, onLayer } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import Review from '../../configuration/Review.svelte';
  import Dialog from '../../parts/Dialog.svelte';
  import { authorOf, sentence } from '../../parts/format';
  import ProblemNote from '../../parts/ProblemNote.svelte';
  import State from '../../parts/State.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { isSwitched, readStillEnabled, readSwitcher } from './flag';
  import { Prepared } from './operation.svelte';
  import type { FlagState } from './state';

  interface Props {
    of: FlagState;
    /** The address contains it: if somebody else switches the flag meanwhile, the dialog must not do the opposite. */
    enables: boolean;
    /** In all environments, whatever they say. */
    everywhere: boolean;
    onclose: () => void;
  }
  const { of, enables, everywhere, onclose }: Props = $props();
  // Each by itself: requests depend on them, and `of` is replaced after every change.
  const application = $derived(of.application);
  const environment = $derived(of.environment);
  const name = $derived(of.name);
  const flag = $derived(of.flag);
  const address = (action: string, env = environment) => router.to('flags', { app: application, flag: name, env, do: action });

  const place = $derived(environment && !everywhere ? `environment/${environment}` : 'defaults');
  const where = $derived(everywhere ? 'all environments' : environment || 'defaults');
  const title = $derived(`${enables ? 'Enable' : 'Disable'} ${name} in ${where}`);
  // Whoever lacks `bypass` may only have the kill switch, which can disable a flag but not remove an override.
  const may = new May(() => ({ bypass: onLayer('bypass', { application, document: 'flags', place }) }));
  const prepared = new Prepared(() => ({ application, place, name, switch: { on: enables, everywhere } }));

  let isDone = $state(false);
  const isAlready = $derived(!isDone && isSwitched(flag, enables, everywhere));
  const switcher = new Resource(() => {
    const [app, env, wanted, definition] = [application, environment, name, flag];
    return isAlready && !enables ? (signal) => readSwitcher(app, env, wanted, definition, signal) : undefined;
  });
  // The plan of a repeated switch need not name them.
  const chosen = chosenEnvironment();
  const stillEnabled = new Resource(() => {
    if (!isAlready || enables || flag.killed) return undefined;
    const [app, wanted] = [application, name];
    const below = (chosen.all ?? []).filter((one) => one.name !== environment && (!environment || chosen.lineageOf(one).includes(environment)));
    return (signal) => readStillEnabled(app, wanted, below.map((one) => one.name), signal);
  });
</script>

<Dialog {title} {onclose}>
  <div class="form">
    {#if isAlready}
      {const stamp = $derived(switcher.data)}
      <p class="data" role="status">
        <State tone="good"><strong>Already {enables ? 'enabled' : 'disabled'} in {everywhere && enables ? 'all environments without a switch of their own' : where}</strong></State>{#if stamp}, by
          <bdi>{authorOf(stamp)}</bdi>, <When unixMs={stamp.unix_ms} />. <a href={router.to('changes', { applied: stamp.change })}>Show why</a>{/if}
      </p>
      {#if !enables}<p class="muted">Disabling it again also turns it off where a rollout or a region has enabled it since.</p>{/if}
      {#each stillEnabled.data ?? [] as one (one)}
        <p class="row data"><State tone="warning"><strong>It is still enabled in {one}.</strong></State><a class="button small" href={address('off', one)}>Disable in {one}…</a></p>
      {/each}
    {:else if enables && !everywhere && flag.killed}
      <p><State tone="warning">It stays disabled by the kill switch for all environments.</State> <a href={address('on-everywhere')}>Enable it again…</a></p>
    {/if}
    {#if prepared.problem && !isDone}<ProblemNote problem={prepared.problem} />{/if}
    {#each isDone ? [] : prepared.notices as notice (notice)}<p class="data"><State tone="warning">{sentence(notice)}</State></p>{/each}
    <Review
      edits={prepared.edits}
      isOutdated={prepared.isOutdated}
      name="flag {application} {everywhere ? 'everywhere' : place} {name}"
      suggestion={title}
      emergency={enables ? undefined : everywhere ? 'Disable everywhere now' : 'Disable now'}
      repeated={enables || everywhere || (of.mayChange && may.is('bypass')) ? undefined : new RawJson('false')}
      oncancel={onclose}
      ondone={() => (isDone = true)}
    />
  </div>
</Dialog>
