<!-- Adds a value to a document. Its schema suggests names. -->
<script lang="ts">
  import { type Edit, membersOf, type Target } from '../../api/configuration';
  import { RawJson } from '../../api/json';
  import { Resource } from '../../api/resource.svelte';
  import { faultOfValue, guess, jsonOf, type Type } from '../../api/typed';
  import ChangeDialog from '../../configuration/ChangeDialog.svelte';
  import { fieldsAt } from '../../editor/schema';
  import { Fields } from '../../parts/fields.svelte';
  import TypeField from '../../parts/TypeField.svelte';
  import { readSchema } from './layer';

  interface Props {
    application: string;
    document: string;
    target: Target;
    onclose: () => void;
  }
  const { application, document, target, onclose }: Props = $props();
  const id = $props.id();

  const places = (() => [...(target.environment ? [`environment/${target.environment}`] : []), 'defaults'])();
  const name = (() => `add ${JSON.stringify([application, document, target.environment])}`)();
  const form = new Fields(name, { path: '', text: '', type: '' as Type | '', layer: places[0] ?? 'defaults' });
  const fields = $derived(form.values);

  const schema = new Resource(() => {
    const layer = { application, document, place: '' };
    return (signal) => readSchema(layer, signal);
  }, ['config']);
  /** The object that contains the value, as far as it is typed. */
  const path = $derived(fields.path.trim() && `/${fields.path.trim().replace(/^\/+/, '')}`);
  const parent = $derived(path.slice(0, path.lastIndexOf('/') + 1).replace(/^\//, ''));
  const known = $derived(schema.data ? fieldsAt(schema.data, membersOf(path).slice(0, -1)) : []);
  const field = $derived(known.find((one) => one.name === membersOf(path).at(-1)));

  const SCHEMA_TYPES: Record<string, Type> = { string: 'text', number: 'number', integer: 'number', boolean: 'boolean' };
  const type = $derived(fields.type || (SCHEMA_TYPES[field?.type ?? ''] ?? guess(fields.text)));
  const json = $derived(jsonOf(fields.text, type));

  const edits = $derived.by((): Edit[] => {
    if (!path || path.endsWith('/') || fields.text === '' || json === undefined) return [];
    return [{ set_path: { layer: { application, document, place: fields.layer }, path, value: new RawJson(json) } }];
  });
</script>

<ChangeDialog title="Add a value" {edits} {form} {name} {onclose}>
  <label class="field">
    <span>Name</span>
    <input class="input" bind:value={fields.path} list={id} placeholder="max_items" required autocapitalize="none" spellcheck="false" />
    <span class="muted data">{field ? [field.type, field.description].filter(Boolean).join(': ') : 'Slashes lead into others: limits/max_items'}</span>
  </label>
  <datalist {id}>{#each known as one (one.name)}<option value="{parent}{one.name}">{one.description}</option>{/each}</datalist>
  <label class="field">
    <span>Value</span>
    <textarea class="input" bind:value={fields.text} spellcheck="false"></textarea>
  </label>
  <div class="row"><span>Type</span><TypeField bind:chosen={fields.type} shown={type} /></div>
  {#if fields.text !== '' && json === undefined}<p class="data" role="alert">{faultOfValue(fields.text, type)}</p>{/if}
  <label class="field">
    <span>Layer</span>
    <select class="input" bind:value={fields.layer}>{#each places as one (one)}<option>{one}</option>{/each}</select>
  </label>
</ChangeDialog>
