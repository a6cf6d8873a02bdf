<!-- The values of a list, as separate items. A comma or Enter ends one, and pasted lines or cells become one each. -->
<script lang="ts">
  import { count, visible } from '../../parts/format';
  import Icon from '../../parts/Icon.svelte';
  import { elementOf, elementsOf, pastedElements, unquoted } from './condition';

  interface Props {
    /** The elements, separated by commas. It includes the one that is being typed. */
    value: string;
    placeholder: string | undefined;
  }
  let { value = $bindable(), placeholder }: Props = $props();
  const id = $props.id();

  /** Of a longer list, only the last items are shown at first. */
  const SHOWN = 50;
  let showsAll = $state(false);

  let field: HTMLTextAreaElement;
  let typed = $state('');
  const all = $derived(elementsOf(value));
  /** The list can also be replaced from outside. */
  const isTyping = $derived(typed.trim() !== '' && all.at(-1) === elementOf(typed));
  const items = $derived(isTyping ? all.slice(0, -1) : all);
  const skipped = $derived(showsAll ? 0 : Math.max(0, items.length - SHOWN));
  const text = $derived(isTyping ? typed : '');

  function set(finished: string[], rest: string): void {
    value = [...new Set(finished), ...(rest.trim() ? [elementOf(rest)] : [])].join(', ');
    typed = rest;
    if (field.value !== rest) field.value = rest;
  }

  function input(event: Event): void {
    const entered = field.value.trimStart();
    const isWhole = /[\n\t]/.test(entered) || (event as InputEvent).inputType === 'insertFromPaste';
    if (isWhole) return set([...items, ...pastedElements(entered)], '');

    // A comma after an opening quote belongs to the value.
    const [, finished = '', rest = ''] = /^((?:\s*"(?:[^"\\]|\\.)*"\s*,|(?!\s*")[^,]*,)*)\s*(.*)$/s.exec(entered) ?? [];
    set([...items, ...pastedElements(finished)], rest);
  }

  function press(event: KeyboardEvent): void {
    const last = items.at(-1);
    if (event.key !== 'Backspace' || field.value !== '' || last === undefined) return;
    event.preventDefault();
    set(items.slice(0, -1), last);
  }

  function remove(place: number): void {
    set(items.toSpliced(place, 1), text);
    field.focus();
  }
</script>

<div class="list">
  <span class="muted title"><label for={id}>Value</label>{all.length > 1 ? ` (${count(all.length)} in the list)` : ''}</span>
  <div class="input items">
    {#if skipped > 0}<button class="button quiet small" type="button" onclick={() => (showsAll = true)}>Show {count(skipped)} more</button>{/if}
    {#each items.slice(skipped) as item, place (place)}
      <span class="tag data">
        {visible(unquoted(item))}
        <button type="button" aria-label="Remove {unquoted(item)} from the list" onclick={() => remove(skipped + place)}><Icon name="close" /></button>
      </span>
    {/each}
    <!-- An `input` would turn the ends of pasted lines into blanks. -->
    <textarea {id} bind:this={field} rows="1" value={text} placeholder={items.length > 0 ? '' : placeholder} oninput={input} onkeydown={press} autocapitalize="none" spellcheck="false"></textarea>
  </div>
</div>

<style>
  .list {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: 2px;
  }

  .title {
    font-size: 12px;
  }

  .items {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 4px;
    padding: 2px 4px;
  }

  .tag {
    display: flex;
    align-items: center;
    min-width: 0;
    padding-right: 0;
    background: var(--hover);
    font-size: inherit;
  }

  .tag button {
    display: grid;
    flex: none;
    place-items: center;
    width: var(--target-small);
    height: var(--target-small);
    padding: 0;
    border: 0;
    background: none;
    color: var(--muted);
    cursor: pointer;
  }

  textarea {
    flex: 1 1 48px;
    min-width: 0;
    padding: 2px 4px;
    border: 0;
    overflow: hidden;
    background: none;
    white-space: pre;
    resize: none;
  }

  textarea::placeholder {
    color: var(--muted);
    opacity: 1;
  }
</style>
