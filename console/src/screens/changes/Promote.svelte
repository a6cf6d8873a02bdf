<!-- Takes the values that an applied change has set or removed to another environment. -->
<script lang="ts">
  import { type Edit, nextStage } from '../../api/configuration';
  import { chosenEnvironment } from '../../api/environment.svelte';
  import ChangeDialog from '../../configuration/ChangeDialog.svelte';
  import { Fields } from '../../parts/fields.svelte';

  interface Props {
    id: string;
    title: string;
    /** The environments that the change has edited. */
    sources: readonly string[];
    onclose: () => void;
  }
  const { id, title, sources, onclose }: Props = $props();

  const environment = chosenEnvironment();
  const name = (() => `promote ${id}`)();
  const form = new Fields(name, { from: '', to: '' });
  const from = $derived(form.values.from || (sources[0] ?? ''));
  const targets = $derived((environment.all ?? []).map((one) => one.name).filter((one) => one !== from));
  const to = $derived(targets.includes(form.values.to) ? form.values.to : (nextStage(environment.all ?? [], from) ?? ''));
  const edits = $derived<Edit[]>(to ? [{ promote: { change: id, environment: to, from_environment: from } }] : []);
</script>

<ChangeDialog title="Promote “{title}”" {edits} {form} {name} suggestion="{title} (from {from} to {to})" {onclose}>
  <p class="muted data">Only what this change has set or removed in {from} is taken over. Other values, such as hosts, and secrets stay as they are.</p>
  {#if sources.length > 1}
    <label class="field">
      <span>From</span>
      <select class="input" value={from} onchange={(event) => (form.values.from = event.currentTarget.value)}>
        {#each sources as one (one)}<option>{one}</option>{/each}
      </select>
    </label>
  {/if}
  <label class="field">
    <span>To the environment</span>
    <select class="input" value={to} onchange={(event) => (form.values.to = event.currentTarget.value)}>
      {#if !to}<option value="">choose one</option>{/if}
      {#each targets as one (one)}<option>{one}</option>{/each}
    </select>
  </label>
</ChangeDialog>
