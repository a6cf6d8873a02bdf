<!-- A dialog with a field and the matching entries below it. The arrow keys select, and Enter opens. -->
<script module lang="ts">
  import type { IconName } from './Icon.svelte';

  export interface Entry {
    title: string;
    /** What distinguishes it from others with the same title. */
    detail?: string | undefined;
    icon: IconName;
    /** The address that the entry opens. Without one, `act` changes the list. */
    address?: string | undefined;
    act?: (() => void) | undefined;
    /** What is special about the entry. */
    mark?: string | undefined;
  }
  export interface Group {
    title: string;
    entries: Entry[];
  }
</script>

<script lang="ts">
  import type { Snippet } from 'svelte';

  import { router } from '../router.svelte';
  import { leave } from './focus';
  import Icon from './Icon.svelte';
  import State from './State.svelte';

  interface Props {
    /** The name of the field. */
    label: string;
    placeholder: string;
    text: string;
    groups: readonly Group[];
    /** Whether better entries may follow. Enter waits for them. */
    isReading?: boolean;
    onclose: () => void;
    /** Below the list. */
    children?: Snippet;
  }
  let { label, placeholder, text = $bindable(), groups, isReading = false, onclose, children }: Props = $props();

  const id = $props.id();
  let dialog: HTMLDialogElement;
  let active = $state(0);
  const entries = $derived(groups.flatMap((group) => group.entries));
  /** The place of the first entry of each group. */
  const starts = $derived(groups.map((_, place) => groups.slice(0, place).reduce((sum, group) => sum + group.entries.length, 0)));
  const selected = $derived(Math.min(active, entries.length - 1));

  $effect(() => {
    const before = document.activeElement;
    dialog.showModal();
    return () => {
      void leave(before);
    };
  });

  $effect(() => document.getElementById(`${id}-${selected}`)?.scrollIntoView({ block: 'nearest' }));

  function open(entry: Entry | undefined): void {
    if (!entry?.address) return entry?.act?.();
    dialog.close();
    router.open(entry.address);
  }

  /** Whether the user pressed Enter before the entries had arrived. */
  let isChosen = $state(false);
  $effect(() => {
    if (!isChosen || isReading) return;
    isChosen = false;
    open(entries[selected]);
  });

  function choose(): void {
    if (isReading && selected <= 0) isChosen = true;
    else open(entries[selected]);
  }

  function press(event: KeyboardEvent): void {
    if (event.key === 'ArrowDown') active = Math.min(selected + 1, entries.length - 1);
    else if (event.key === 'ArrowUp') active = Math.max(selected - 1, 0);
    else if (event.key === 'Enter') choose();
    else return;
    event.preventDefault();
  }
</script>

<!-- svelte-ignore a11y_click_events_have_key_events, a11y_no_noninteractive_element_interactions (Escape closes it, too) -->
<dialog bind:this={dialog} {onclose} aria-label={label} onclick={(event) => event.target === dialog && dialog.close()}>
  <div class="search">
    <Icon name="search" />
    <!-- svelte-ignore a11y_autofocus (the dialog consists of this field) -->
    <input
      bind:value={text}
      oninput={() => ((active = 0), (isChosen = false))}
      onkeydown={press}
      {placeholder}
      role="combobox"
      aria-label={label}
      aria-expanded="true"
      aria-controls="{id}-list"
      aria-activedescendant={entries.length > 0 ? `${id}-${selected}` : undefined}
      autocomplete="off"
      spellcheck="false"
      autofocus
    />
  </div>
  <div id="{id}-list" class="list" role="listbox" aria-label="Results">
    {#each groups as group, place (group.title)}
      <div role="group" aria-label={group.title}>
        <div class="muted heading" aria-hidden="true">{group.title}</div>
        {#each group.entries as entry, index (index)}
          {const number = $derived((starts[place] ?? 0) + index)}
          <!-- svelte-ignore a11y_click_events_have_key_events (the field handles the keys) -->
          <div
            id="{id}-{number}"
            class="option"
            role="option"
            tabindex="-1"
            aria-selected={number === selected}
            onclick={() => open(entry)}
            onpointermove={() => (active = number)}
          >
            <Icon name={entry.icon} />
            <span class="data title">{entry.title}</span>
            {#if entry.mark}<State tone="neutral">{entry.mark}</State>{/if}
            {#if entry.detail}<span class="data muted detail">{entry.detail}</span>{/if}
          </div>
        {/each}
      </div>
    {/each}
  </div>
  {@render children?.()}
</dialog>

<style>
  dialog {
    width: min(640px, calc(100vw - 16px));
    max-height: calc(100dvh - 32px);
    margin: min(12vh, 112px) auto auto;
    padding: 0;
    overflow: hidden;
    border: 1px solid var(--line);
    border-radius: 12px;
    background: var(--panel);
    color: var(--text);
    box-shadow: 0 16px 48px rgb(0 0 0 / 24%);
  }

  dialog::backdrop {
    background: rgb(10 12 14 / 36%);
  }

  .search {
    display: flex;
    align-items: center;
    gap: 12px;
    padding: 0 16px;
    border-bottom: 1px solid var(--line);
    color: var(--muted);
  }

  input {
    flex: 1;
    min-width: 0;
    height: 48px;
    border: 0;
    outline: none;
    background: none;
    color: var(--text);
    font-size: 16px;
  }

  .list {
    max-height: min(60vh, 560px);
    padding: 0 8px 8px;
    overflow-y: auto;
  }

  .heading {
    padding: 12px 12px 4px;
    font-size: 12px;
    line-height: 16px;
  }

  .option {
    display: flex;
    align-items: center;
    gap: 4px 12px;
    min-height: max(32px, var(--target));
    padding: 4px 12px;
    border-radius: 6px;
    cursor: pointer;
  }

  .title {
    flex: 1 1 auto;
    min-width: 0;
  }

  .detail {
    flex: 0 1 auto;
    max-width: 50%;
    text-align: end;
  }

  .option[aria-selected='true'] {
    background: var(--selected);
  }

  @media (width < 640px) {
    dialog {
      margin-top: 8px;
    }

    .option {
      flex-wrap: wrap;
    }

    .detail {
      flex-basis: 100%;
      max-width: none;
      padding-left: 28px;
      text-align: start;
    }
  }
</style>
