<!-- The value of a secret: typed, pasted, or a file. Its bytes stay exactly as they are, and the field says how many there are. -->
<script lang="ts">
  import { fromArray, fromText, toText } from '../../api/bytes';
  import { plural, size } from '../../parts/format';
  import State from '../../parts/State.svelte';

  /** Called with the bytes, or with `undefined` while there is no value. */
  const { onchange }: { onchange: (bytes: string | undefined) => void } = $props();

  const BYTES_MAX = 1 << 20;

  let typed = $state('');
  /** Bytes that the field cannot hold: a file, or pasted text with `\r`, which browsers remove. */
  let exact = $state.raw<{ bytes: string; source: string }>();
  let isShown = $state(false);
  let isEmptyMeant = $state(false);
  let fault = $state('');
  let chooser: HTMLInputElement;

  const bytes = $derived(exact?.bytes ?? fromText(typed));
  const text = $derived(toText(bytes));
  const lines = $derived(text?.replace(/\r?\n$/, '').split('\n').length ?? 0);
  /** Characters that chats and documents add to a copied value: controls, formats, and spaces other than the usual one. */
  const unseen = $derived(text?.match(/(?![\t\n\r ])[\p{Cc}\p{Cf}\p{Z}]/gu) ?? []);
  const codeOf = (character: string) => `U+${character.codePointAt(0)?.toString(16).toUpperCase().padStart(4, '0')}`;
  $effect(() => onchange(bytes.length > 0 || isEmptyMeant ? bytes : undefined));

  function paste(event: ClipboardEvent & { currentTarget: HTMLTextAreaElement }): void {
    const pasted = event.clipboardData?.getData('text/plain') ?? '';
    if (!pasted.includes('\r')) return;
    event.preventDefault();
    const { selectionStart, selectionEnd } = event.currentTarget;
    exact = { bytes: fromText(typed.slice(0, selectionStart) + pasted + typed.slice(selectionEnd)), source: 'Pasted text with carriage returns' };
    typed = '';
  }

  async function choose(): Promise<void> {
    const [file] = chooser.files ?? [];
    // Otherwise the same file could not be chosen again.
    chooser.value = '';
    if (!file) return;
    fault = file.size > BYTES_MAX ? `${file.name} has ${size(file.size)}; the limit is ${size(BYTES_MAX)}.` : '';
    if (!fault) exact = { bytes: fromArray(new Uint8Array(await file.arrayBuffer())), source: file.name };
  }
</script>

{#if exact}
  <p class="row data"><strong>{exact.source}</strong><button class="button small" type="button" onclick={() => (exact = undefined)}>Remove</button></p>
{:else}
  <label class="field">
    <span>Value</span>
    <textarea class={['input', { masked: !isShown }]} rows="4" bind:value={typed} onpaste={paste} autocomplete="off" autocapitalize="none" spellcheck="false"></textarea>
  </label>
{/if}
<div class="row">
  <span class="muted" role="status">{bytes.length === 0 ? 'empty' : `${text === undefined ? 'binary' : plural(lines, 'line')}, ${plural(bytes.length, 'byte')}`}</span>
  {#if !exact}<button class="button quiet small" type="button" onclick={() => (isShown = !isShown)}>{isShown ? 'Hide' : 'Show'}</button>{/if}
  <button class="button quiet small" type="button" onclick={() => chooser.click()}>Choose a file…</button>
  <input type="file" hidden bind:this={chooser} onchange={choose} />
</div>
{#if fault}<p class="data" role="alert">{fault}</p>{/if}
{#if text && lines === 1 && text !== text.trim()}
  <p><State tone="warning">It {text.endsWith('\n') ? 'ends with a line break' : 'begins or ends with a space'}, which is stored, too.</State></p>
{/if}
{#if unseen[0]}
  <p><State tone="warning">It contains {plural(unseen.length, 'invisible character')} ({codeOf(unseen[0])}{unseen.length > 1 ? ', …' : ''}), stored like the others.</State></p>
{/if}
{#if bytes.length === 0}<label class="row"><input type="checkbox" bind:checked={isEmptyMeant} />Store an empty secret</label>{/if}
