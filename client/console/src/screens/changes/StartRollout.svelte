<!-- Gives the values of a waiting change to some instances first. -->
<script lang="ts">
  import { post } from '../../api/request';
  import { command } from '../../parts/command';
  import FormDialog from '../../parts/FormDialog.svelte';
  import { router } from '../../router.svelte';
  import { requireUnchanged } from './decision';

  interface Props {
    change: string;
    /** The hash of the version that the page has displayed. */
    seen: string;
    onclose: () => void;
  }
  const { change, seen, onclose }: Props = $props();

  const PLANS: Record<string, string> = {
    canary: '1 %, 10 % and 50 % of the instances, 10 minutes each',
    'blue-green': 'instances with the label colour=green, until you continue',
    switch: 'all instances at the same time, as soon as all of them are ready',
  };
  let plan = $state('canary');

  async function submit(): Promise<void> {
    await requireUnchanged(change, seen);
    await post('/v1/rollouts', { change, plan_name: plan });
    onclose();
    router.open(router.to('rollouts', { change }));
  }
</script>

<FormDialog title="Roll out {change}" action="Start" commands={[command('rollout', 'start', change, '--plan', plan)]} {submit} {onclose}>
  <fieldset>
    <legend>Who gets the new values first?</legend>
    {#each Object.entries(PLANS) as [name, meaning] (name)}
      <label class="row"><input type="radio" bind:group={plan} value={name} /><strong>{name}</strong>{meaning}</label>
    {/each}
  </fieldset>
  <p class="muted">The rollout stops by itself if instances reject the values or report more errors. Own steps: <code>meridian rollout start --help</code></p>
</FormDialog>

<style>
  fieldset {
    display: grid;
    gap: 8px;
    margin: 0;
    padding: 0;
    border: 0;
  }

  legend {
    margin-bottom: 8px;
    padding: 0;
    font-weight: 500;
  }
</style>
