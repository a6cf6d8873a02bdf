<!-- Saves a document as a file: the values that apply in an environment, or the content of one layer. -->
<script lang="ts">
  import { ALL, type Target } from '../../api/configuration';
  import { path, send } from '../../api/request';
  import { command, option, targetOptions } from '../../parts/command';
  import { download } from '../../parts/download';
  import { Fields } from '../../parts/fields.svelte';
  import FormDialog from '../../parts/FormDialog.svelte';

  interface Props {
    application: string;
    document: string;
    target: Target;
    /** Layers with content. */
    places: readonly string[];
    onclose: () => void;
  }
  const { application, document, target, places, onclose }: Props = $props();

  const FORMATS = ['yaml', 'json', 'toml', 'properties', 'env', 'text'];
  const form = new Fields('download', { place: '', format: 'yaml' });
  const fields = $derived(form.values);
  const name = $derived(`${application || ALL}/${document}`);
  const place = $derived(places.includes(fields.place) ? fields.place : '');
  const where = $derived(place || target.environment || 'defaults');
  const options = $derived.by(() => {
    const [kind = '', ...rest] = place.split('/');
    if (!place) return targetOptions(target);
    return option(kind === 'environment' ? 'env' : kind, rest.join('/'));
  });

  async function save(): Promise<void> {
    const address = path`/v1/config/${application || ALL}/${document}`;
    const { format } = fields;
    const response = place
      ? await send('GET', `${address}/content`, { query: { place, at: target.at, format } })
      : await send('GET', address, { query: { ...target, format } });
    download(`${document}-${where.replaceAll(/[^\w.-]+/g, '-')}.${format === 'text' ? 'txt' : format}`, await response.blob());
    onclose();
  }
</script>

<FormDialog
  title="Download {name}"
  action="Download"
  submit={save}
  {form}
  {onclose}
  commands={[command('config', place ? 'layer' : 'get', name, ...options, ...option('at', target.at ?? ''), '--format', fields.format)]}
>
  <label class="field">
    <span>Content</span>
    <select class="input" value={place} onchange={(event) => (fields.place = event.currentTarget.value)}>
      <option value="">all values that apply in {target.environment ?? 'the defaults'}</option>
      {#each places as one (one)}<option value={one}>only the layer {one}</option>{/each}
    </select>
  </label>
  <label class="field">
    <span>Format</span>
    <select class="input" bind:value={fields.format}>{#each FORMATS as one (one)}<option>{one}</option>{/each}</select>
  </label>
</FormDialog>
