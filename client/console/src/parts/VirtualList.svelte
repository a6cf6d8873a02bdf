<!-- A list of any length: only the rows in view exist. The arrow keys, j and k move, Enter opens. -->
<script lang="ts">
  import { type Snippet, untrack } from 'svelte';

  interface Props {
    label: string;
    count: number;
    rowPx?: number;
    /** The index of the chosen row; -1 if none is. */
    chosen?: number;
    row: Snippet<[number]>;
    onopen: (index: number) => void;
    /** The last row in view, to load more rows in time. */
    onview?: (last: number) => void;
    /** Whether the list has the focus when it appears, because it replaces the one in which the user was. */
    takesFocus?: boolean;
  }
  const { label, count, rowPx = 32, chosen = -1, row, onopen, onview, takesFocus = false }: Props = $props();

  /** Rows above and below the visible ones. */
  const MARGIN = 4;
  /** Browsers end an element at 33,554,428 pixels. */
  const HEIGHT_MAX = 30_000_000;

  const id = $props.id();
  let list: HTMLElement;
  let top = $state(0);
  let height = $state(0);
  let active = $state(0);

  const total = $derived(Math.min(count * rowPx, HEIGHT_MAX));
  /** The position of the view in the complete list, in pixels. */
  const offset = $derived.by(() => {
    const free = total - height;
    return free > 0 ? (top / free) * (count * rowPx - height) : 0;
  });
  const first = $derived(Math.max(Math.floor(offset / rowPx) - MARGIN, 0));
  const last = $derived(Math.min(Math.ceil((offset + height) / rowPx) + MARGIN, count));
  const rows = $derived(Array.from({ length: Math.max(last - first, 0) }, (_, place) => first + place));

  $effect(() => onview?.(last));
  $effect(() => {
    // Not while the user is elsewhere, for example in the field that filters the list.
    if (untrack(() => takesFocus) && document.activeElement === document.body) list.focus();
  });

  function scrollTo(index: number): void {
    const from = index * rowPx;
    let wanted = offset;
    if (from < offset) wanted = from;
    else if (from + rowPx > offset + height) wanted = from + rowPx - height;
    const rest = count * rowPx - height;
    if (wanted !== offset && rest > 0) list.scrollTop = (wanted / rest) * (total - height);
  }

  function move(event: KeyboardEvent): void {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const page = Math.max(Math.floor(height / rowPx) - 1, 1);
    const steps: Record<string, number> = {
      ArrowDown: 1,
      j: 1,
      ArrowUp: -1,
      k: -1,
      PageDown: page,
      PageUp: -page,
      Home: -count,
      End: count,
    };
    const step = steps[event.key];
    if (event.key === 'Enter' && active < count) onopen(active);
    else if (step === undefined) return;
    else {
      active = Math.min(Math.max(active + step, 0), count - 1);
      scrollTo(active);
    }
    event.preventDefault();
  }

  function click(event: MouseEvent): void {
    const found = (event.target as HTMLElement).closest<HTMLElement>('[data-index]');
    if (!found) return;
    active = Number(found.dataset.index);
    onopen(active);
  }
</script>

<!-- svelte-ignore a11y_click_events_have_key_events (`move` handles the keys) -->
<div
  class="list"
  role="listbox"
  tabindex="0"
  aria-label={label}
  aria-activedescendant={active >= first && active < last ? `${id}-${active}` : undefined}
  bind:this={list}
  bind:clientHeight={height}
  onscroll={() => (top = list.scrollTop)}
  onkeydown={move}
  onclick={click}
>
  <div class="all" role="presentation" style:height="{total}px">
    <div class="some" role="presentation" style:transform="translateY({top + first * rowPx - offset}px)">
      {#each rows as index (index)}
        <div
          id="{id}-{index}"
          class={['item', { active: index === active }]}
          role="option"
          aria-selected={index === chosen}
          aria-posinset={index + 1}
          aria-setsize={count}
          data-index={index}
          style:height="{rowPx}px"
        >
          {@render row(index)}
        </div>
      {/each}
    </div>
  </div>
</div>

<style>
  .list {
    flex: 1;
    min-height: 0;
    overflow-y: auto;
    contain: strict;
  }

  .list:focus-visible {
    outline: none;
  }

  .list:focus-visible .active {
    outline: 2px solid var(--link);
    outline-offset: -2px;
    border-radius: 6px;
  }

  .all {
    overflow: hidden;
  }

  .item {
    display: flex;
    align-items: center;
    gap: 12px;
    padding: 0 8px;
    border-radius: 6px;
    cursor: pointer;
  }

  .item:hover {
    background: var(--hover);
  }

  .item[aria-selected='true'] {
    background: var(--selected);
  }
</style>
