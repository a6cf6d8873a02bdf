<!-- Creates a key. -->
<script lang="ts">
  import { fromText } from '../../api/bytes';
  import { writeKey } from '../../api/keys';
  import { Problem } from '../../api/request';
  import { command, program } from '../../parts/command';
  import { Fields } from '../../parts/fields.svelte';
  import FormDialog from '../../parts/FormDialog.svelte';
  import { router } from '../../router.svelte';
  import { keyAddress } from './address';

  const { prefix, onclose }: { prefix: string; onclose: () => void } = $props();

  const form = new Fields('key', { name: (() => prefix)(), value: '' });
  const fields = $derived(form.values);
  /** Longer values are no part of a command. */
  const VALUE_CHARS_MAX = 100;
  const words = $derived([fields.name || 'greeting', fields.value || 'hello']);
  const putCommand = $derived(
    words.some((word) => word.startsWith('-')) ? `${command('kv', 'put')} ${program('--', ...words)}` : command('kv', 'put', ...words),
  );

  async function create(): Promise<void> {
    const name = fromText(fields.name);
    if (!(await writeKey(name, fromText(fields.value), 0))) {
      const message = 'This key exists already. Choose another name, or open the key to change it.';
      throw new Problem({ status: 409, code: 'KEY_EXISTS', message });
    }
    router.open(keyAddress(name));
  }
</script>

<FormDialog
  title="New key"
  action="Create"
  isComplete={!!fields.name}
  commands={fields.value.length > VALUE_CHARS_MAX ? [] : [putCommand]}
  {form}
  submit={create}
  {onclose}
>
  <label class="field">
    <span>Key</span>
    <input class="input mono" bind:value={fields.name} required spellcheck="false" />
  </label>
  <label class="field">
    <span>Value</span>
    <textarea class="input" bind:value={fields.value} spellcheck="false"></textarea>
  </label>
</FormDialog>
