<!-- The frame of a table. If the table is too wide, it scrolls, also with the keyboard. -->
<script lang="ts">
  import type { Snippet } from 'svelte';

  interface Props {
    /** Whether the first column stays while the table scrolls. */
    pinned?: boolean;
    children: Snippet;
  }
  const { pinned = false, children }: Props = $props();
  let frame: HTMLElement;
  let scrolls = $state(false);

  /** On narrow displays each row is a card, see `app.css`. Its values need their headings beside them. */
  $effect(() => {
    const narrow = matchMedia('(width < 640px)');
    function label(): void {
      if (!narrow.matches) return;
      const headings = Array.from(frame.querySelectorAll('thead th'), (one) => (one.querySelector('.unseen') ? '' : one.textContent.trim()));
      for (const row of frame.querySelectorAll<HTMLTableRowElement>('tbody tr')) {
        if (row.cells.length !== headings.length) continue;
        for (const [place, cell] of [...row.cells].entries()) if (headings[place] && place > 0) cell.dataset.label = headings[place];
      }
    }
    label();
    const observer = new MutationObserver(label);
    observer.observe(frame, { childList: true, subtree: true });
    narrow.addEventListener('change', label);
    return () => {
      observer.disconnect();
      narrow.removeEventListener('change', label);
    };
  });

  $effect(() => {
    const observer = new ResizeObserver(() => (scrolls = frame.scrollWidth > frame.clientWidth));
    observer.observe(frame);
    if (frame.firstElementChild) observer.observe(frame.firstElementChild);
    return () => observer.disconnect();
  });
</script>

<!-- svelte-ignore a11y_no_noninteractive_tabindex (the arrow keys scroll it) -->
<div bind:this={frame} class={['table', { pinned }]} tabindex={scrolls ? 0 : undefined} role={scrolls ? 'group' : undefined} aria-label={scrolls ? 'Table' : undefined}>
  {@render children()}
</div>
