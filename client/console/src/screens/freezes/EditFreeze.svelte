<!-- Creates or changes a freeze window. -->
<script lang="ts">
  import type { Edit, Environment, Freeze } from '../../api/configuration';
  import ChangeDialog from '../../configuration/ChangeDialog.svelte';
  import { Fields } from '../../parts/fields.svelte';
  import { localTime } from '../../parts/format';

  interface Props {
    freeze: Freeze | undefined;
    environments: readonly Environment[];
    onclose: () => void;
  }
  const { freeze, environments, onclose }: Props = $props();

  const HOUR_MS = 3_600_000;
  const before = $derived(freeze);
  const nextHour = Math.ceil(Date.now() / HOUR_MS) * HOUR_MS;
  const start = $derived(before?.state?.from_unix_ms ?? nextHour);
  const stored = () => ({
    name: before?.name ?? '',
    environment: before?.state?.environment ?? '',
    from: localTime(start),
    until: localTime(before?.state?.until_unix_ms ?? start + 24 * HOUR_MS),
    reason: before?.state?.reason ?? '',
  });
  const form = new Fields((() => `freeze ${before?.name ?? ''}`)(), stored);
  const fields = $derived(form.values);
  /** The fields have only minutes, so a time that is shown as it was keeps its seconds. */
  const timeOf = (shown: string, storedMs: number | undefined) => (storedMs !== undefined && shown === localTime(storedMs) ? storedMs : new Date(shown).getTime());
  const from = $derived(timeOf(fields.from, before?.state?.from_unix_ms));
  const until = $derived(timeOf(fields.until, before?.state?.until_unix_ms));

  const edits = $derived.by((): Edit[] => {
    const { name, environment, reason } = fields;
    if (!name.trim() || !(from < until)) return [];
    return [{ set_freeze: { name: name.trim(), state: { environment, from_unix_ms: from, until_unix_ms: until, reason } } }];
  });
</script>

<ChangeDialog title={before ? `Freeze window ${before.name}` : 'New freeze window'} {edits} {form} name="freeze {before?.name ?? ''}" {onclose}>
  {#if !before}
    <label class="field">
      <span>Name</span>
      <!-- svelte-ignore a11y_autofocus (the user opened the dialog to type a name) -->
      <input class="input" bind:value={fields.name} placeholder="christmas" spellcheck="false" autofocus />
    </label>
  {/if}
  <label class="field">
    <span>Environment</span>
    <select class="input" bind:value={fields.environment}>
      <option value="">all</option>
      {#each environments as one (one.name)}<option value={one.name}>{one.name} and those below it</option>{/each}
    </select>
  </label>
  <label class="field"><span>From</span><input class="input" type="datetime-local" bind:value={fields.from} /></label>
  <label class="field">
    <span>Until</span>
    <input class="input" type="datetime-local" bind:value={fields.until} aria-invalid={until <= from} />
    {#if until <= from}<span>The end must be after the start.</span>{/if}
  </label>
  <label class="field"><span>Reason for the freeze</span><input class="input" bind:value={fields.reason} placeholder="Nobody is in the office" /></label>
  <p class="muted">Times are those of this browser.</p>
</ChangeDialog>
