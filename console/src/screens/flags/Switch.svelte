<!-- Switches a flag on or off, in one layer or in all environments. -->
<script lang="ts">
  import { chosenEnvironment } from '../../api/environment.svelte';
  import { Resource } from '../../api/resource.svelte';
  import Review from '../../configuration/Review.svelte';
  import Dialog from '../../parts/Dialog.svelte';
  import { authorOf } from '../../parts/format';
  import ProblemNote from '../../parts/ProblemNote.svelte';
  import State from '../../parts/State.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { type Flag, isSwitched, readStillOn, readSwitcher } from './flag';
  import { Prepared } from './operation.svelte';

  interface Props {
    application: string;
    environment: string;
    name: string;
    flag: Flag;
    /** The address contains it: if somebody else switches the flag meanwhile, the dialog must not do the opposite. */
    isOn: boolean;
    /** In all environments, whatever they say. */
    everywhere: boolean;
    onclose: () => void;
  }
  const { application, environment, name, flag, isOn, everywhere, onclose }: Props = $props();

  const place = $derived(environment && !everywhere ? `environment/${environment}` : 'defaults');
  const where = $derived(everywhere ? 'all environments' : environment || 'defaults');
  const title = $derived(`Switch ${name} ${isOn ? 'on' : 'off'} in ${where}`);
  const prepared = new Prepared(() => ({ application, place, name, switch: { on: isOn, everywhere } }));

  let isDone = $state(false);
  const isAlready = $derived(!isDone && isSwitched(flag, isOn, everywhere));
  const switcher = new Resource(() => {
    const [app, env, wanted, definition] = [application, environment, name, flag];
    return isAlready && !isOn ? (signal) => readSwitcher(app, env, wanted, definition, signal) : undefined;
  });
  // A switch that changes nothing has no plan that could name them.
  const chosen = chosenEnvironment();
  const stillOn = new Resource(() => {
    if (!isAlready || isOn || flag.killed) return undefined;
    const [app, wanted] = [application, name];
    const below = (chosen.all ?? []).filter((one) => one.name !== environment && (!environment || chosen.lineageOf(one).includes(environment)));
    return (signal) => readStillOn(app, wanted, below.map((one) => one.name), signal);
  });
</script>

<Dialog {title} {onclose} wide>
  <div class="form">
    {#if isAlready}
      {@const stamp = switcher.data}
      <p class="data" role="status">
        <State tone="good"><strong>Already {isOn ? 'on' : 'off'} in {everywhere && isOn ? 'all environments without a switch of their own' : where}</strong></State>{#if stamp}, by
          <bdi>{authorOf(stamp)}</bdi>, <When unixMs={stamp.unix_ms} />. <a href={router.to('changes', { applied: stamp.change })}>Show why</a>{/if}
      </p>
      {#each stillOn.data ?? [] as one (one)}
        <p class="row data"><State tone="warning"><strong>It is still on in {one}.</strong></State><a class="button small" href={router.with({ env: one })}>Switch off in {one}…</a></p>
      {/each}
    {:else if isOn && !everywhere && flag.killed}
      <p><State tone="warning">It stays off, because it was switched off everywhere.</State> <a href={router.with({ do: 'on-everywhere' })}>Switch it on again…</a></p>
    {/if}
    {#if prepared.problem && !isDone}<ProblemNote problem={prepared.problem} />{/if}
    <Review
      edits={prepared.edits}
      isOutdated={prepared.isOutdated}
      name="flag {application} {everywhere ? 'everywhere' : place} {name}"
      suggestion={title}
      emergency={isOn ? undefined : everywhere ? 'Switch off everywhere now' : 'Switch off now'}
      oncancel={onclose}
      ondone={() => (isDone = true)}
    />
  </div>
</Dialog>
