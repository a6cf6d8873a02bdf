<!-- Changes one value. Shows the plan while the user types. -->
<script lang="ts">
  import { tick } from 'svelte';

  import type { Edit, Target } from '../../api/configuration';
  import { RawJson } from '../../api/json';
  import { faultOfValue, guess, jsonOf, textOf, type Type, typeOf } from '../../api/typed';
  import ChangeDialog from '../../configuration/ChangeDialog.svelte';
  import { Fields } from '../../parts/fields.svelte';
  import TypeField from '../../parts/TypeField.svelte';

  interface Props {
    application: string;
    document: string;
    target: Target;
    path: string;
    place: string;
    /** The stored text, as JSON; `undefined` removes the value from the layer. */
    value: string | undefined;
    /** Layers that have the value already. */
    places: string[];
    /** Whether the value is one that applied before. */
    isRestored: boolean;
    onclose: () => void;
  }
  const { application, document, target, path, place, value, places, isRestored, onclose }: Props = $props();

  const SELECTED_CHARS_MAX = 40;

  function stored() {
    const type: Type | '' = value ? typeOf(value) : '';
    return { layer: place, value: { text: value && type ? textOf(value, type) : '', type }, isRemoved: value === undefined };
  }
  // Each restored value has a draft of its own.
  const name = (() => JSON.stringify([application, document, path, target.environment, isRestored && stored()]))();
  const form = new Fields(`value ${name}`, stored, { describe: ({ value: { text } }) => text });
  const fields = $derived(form.values);
  const type = $derived(fields.value.type || guess(fields.value.text));
  const fault = $derived(fields.isRemoved ? '' : faultOfValue(fields.value.text, type));

  /** Typing replaces a short value. */
  const select = (field: HTMLTextAreaElement) => void tick().then(() => field.value.length <= SELECTED_CHARS_MAX && field.select());

  const offered = $derived([
    ...new Set([
      'defaults',
      ...places,
      ...(target.environment ? [`environment/${target.environment}`] : []),
      ...(target.region ? [`region/${target.region}`] : []),
      place,
    ]),
  ]);
  const edits = $derived.by((): Edit[] => {
    // An inherited value would become a copy that no longer follows its layer.
    if (!isRestored && !form.isTouched) return [];
    const layer = { application, document, place: fields.layer };
    if (fields.isRemoved) return [{ unset_path: { layer, path } }];
    const json = jsonOf(fields.value.text, type);
    return json === undefined ? [] : [{ set_path: { layer, path, value: new RawJson(json) } }];
  });
</script>

<ChangeDialog title="Edit {path || 'the document'}" {edits} {form} name={name} {onclose}>
  <p class="muted">The effect appears while you type. Nothing changes before you apply it.</p>
  <label class="field">
    <span>Value</span>
    <!-- svelte-ignore a11y_autofocus (the user opened the dialog to type a value) -->
    <textarea class="input" bind:value={fields.value.text} disabled={fields.isRemoved} spellcheck="false" autofocus {@attach select}></textarea>
  </label>
  <div class="row"><span>Type</span><TypeField bind:chosen={fields.value.type} shown={type} /></div>
  {#if fault}<p class="data" role="alert">{fault}</p>{/if}
  <label class="field">
    <span>Layer</span>
    <select class="input" bind:value={fields.layer}>
      {#each offered as one (one)}<option>{one}</option>{/each}
    </select>
  </label>
  <label class="row">
    <input type="checkbox" bind:checked={fields.isRemoved} />
    Remove it from this layer, so that lower layers apply
  </label>
</ChangeDialog>
