<!-- A named set of users: by a condition, and by lists of their keys. -->
<script lang="ts">
  import { write } from '../../api/json';
  import { Fields } from '../../parts/fields.svelte';
  import { cellsOf, conditionOf, conditionText, faultOfCondition, formOfCondition } from './condition';
  import ConditionFields from './ConditionFields.svelte';
  import type { Segment } from './flag';
  import FlagDialog from './FlagDialog.svelte';

  interface Props {
    application: string;
    environment: string;
    /** Empty for a new segment. */
    name: string;
    /** Absent for a new segment. */
    before?: Segment;
    /** The names of all segments. */
    names: readonly string[];
    /** The revision at which it was read. */
    revision: number;
    onclose: () => void;
  }
  const { application, environment, name, before, names, revision, onclose }: Props = $props();

  const place = $derived(environment ? `environment/${environment}` : 'defaults');
  const lines = (keys: readonly string[] | undefined) => (keys ?? []).join('\n');
  const draft = (() => `segment ${application} ${place} ${name}`)();
  const stored = () => ({
    name,
    description: before?.description ?? '',
    by: before?.by ?? '',
    include: lines(before?.include),
    exclude: lines(before?.exclude),
    condition: formOfCondition(before?.if),
  });
  function describe({ description, by, include, exclude, condition }: ReturnType<typeof stored>): string {
    const each = (title: string, keys: string) => keys.split('\n').filter(Boolean).map((key) => `${title}: ${key}`);
    const tested = conditionOf(condition);
    return [...each('description', description), ...each('attribute', by), ...each('always', include), ...each('never', exclude), ...(tested ? [conditionText(tested)] : [])].join('\n');
  }
  const form = new Fields(draft, stored, { revision: () => revision, describe });
  const fields = $derived(form.values);
  const exists = $derived(!name && names.includes(fields.name.trim()));
  const fault = $derived(faultOfCondition(fields.condition));
  const listOf = (text: string) => (text.trim() ? [...new Set(cellsOf(text))] : null);

  const request = $derived.by(() => {
    const named = fields.name.trim();
    if (!named || exists || fault) return undefined;
    // The form can express a stored field in another way, so only those that the user has changed are sent.
    const old = stored();
    const segment = write({
      ...(fields.description !== old.description && { description: fields.description || null }),
      ...(fields.by !== old.by && { by: fields.by || null }),
      ...(fields.include !== old.include && { include: listOf(fields.include) }),
      ...(fields.exclude !== old.exclude && { exclude: listOf(fields.exclude) }),
      ...(write(fields.condition) !== write(old.condition) && { if: conditionOf(fields.condition) ?? null }),
    });
    return { application, place, name: named, ...(form.base > 0 && { base: form.base }), segment };
  });
</script>

<FlagDialog title={name ? `Segment ${name} in ${environment || 'the defaults'}` : 'New segment'} {request} {form} name={draft} {onclose}>
  {#if !name}
    <label class="field">
      <span>Name</span>
      <!-- svelte-ignore a11y_autofocus (the user opened the dialog to type a name) -->
      <input class="input" bind:value={fields.name} placeholder="staff" spellcheck="false" aria-invalid={exists} autofocus />
      {#if exists}<span>There is already a segment with this name.</span>{/if}
    </label>
  {/if}
  <label class="field"><span>Description</span><input class="input" bind:value={fields.description} placeholder="Who is in it" /></label>
  <ConditionFields condition={fields.condition} segments={names.filter((one) => one !== name)} otherwise="only the users in the list" />
  {#if fault}<p role="alert">{fault}</p>{/if}
  <label class="field">
    <span>Always in it</span>
    <textarea class="input" bind:value={fields.include} rows="4" placeholder="one name or ID in each line" spellcheck="false"></textarea>
  </label>
  <label class="field">
    <span>Never in it</span>
    <textarea class="input" bind:value={fields.exclude} rows="3" placeholder="one name or ID in each line" spellcheck="false"></textarea>
  </label>
  <label class="field"><span>Attribute with the name or ID</span><input class="input" bind:value={fields.by} placeholder="targetingKey" spellcheck="false" /></label>
  {#if before?.keys}<p class="muted">It also has {before.keys.replace(/,.*/, '')} from a file.</p>{/if}
</FlagDialog>
