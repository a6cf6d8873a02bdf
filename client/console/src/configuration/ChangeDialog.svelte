<!-- A dialog, or a part of a page, whose fields describe a change. The effect appears beside them while the user types, and nothing is written before it is applied. -->
<script lang="ts">
  import { type Snippet, tick } from 'svelte';

  import type { Edit } from '../api/configuration';
  import Conflict from '../parts/Conflict.svelte';
  import Dialog from '../parts/Dialog.svelte';
  import type { Form } from '../parts/fields.svelte';
  import { enter, isEnter, leave } from '../parts/focus';
  import type { Result } from './Done.svelte';
  import Review from './Review.svelte';

  interface Props {
    title: string;
    edits: Edit[];
    /** The typed values. They are forgotten after the change and by "Cancel", but not if the dialog closes otherwise. */
    form?: Form;
    /** The name of the draft with the reason. */
    name: string;
    /** The suggested reason. */
    suggestion?: string;
    onclose: () => void;
    /** Called after the change was applied or proposed. */
    ondone?: (result: Result) => void;
    /** Whether the edits belong to an earlier state of the fields. */
    isOutdated?: boolean;
    /** Whether it is a part of the page instead of a dialog. */
    isInPage?: boolean;
    /** Shown above the effect. */
    notes?: Snippet;
    /** The fields. */
    children?: Snippet;
  }
  const { title, edits, form, name, suggestion = '', onclose, ondone, isOutdated, isInPage = false, notes, children }: Props = $props();

  let review: HTMLElement;
  /** Enter leads from the fields to the effect and the reason. Enter there makes the change. */
  function press(event: KeyboardEvent): void {
    if (!isEnter(event)) return;
    event.preventDefault();
    enter(event.target, review);
  }

  /** The fields have no effect after the change. */
  let isDone = $state(false);
  function finish(result: Result): void {
    isDone = true;
    form?.close();
    ondone?.(result);
  }

  function cancel(): void {
    form?.close();
    onclose();
  }

  /** The button that has opened it is gone, and so are its own buttons afterwards. */
  function holdFocus(heading: HTMLElement): () => void {
    heading.focus({ preventScroll: true });
    heading.scrollIntoView();
    return () => void tick().then(() => (document.activeElement === document.body ? leave(null) : undefined));
  }
</script>

{#snippet content()}
  <div class={['columns', { page: isInPage }]}>
    <!-- svelte-ignore a11y_no_static_element_interactions (the keys are those of the fields) -->
    {#if children && !isDone}<div class="form" onkeydown={press}>{@render children()}</div>{/if}
    <div class="form effect" bind:this={review}>
      {#if isInPage}<h3>Effect</h3>{/if}
      {#if form?.conflict}<Conflict {form} />
      {:else if notes && !isDone}{@render notes()}
      {:else if edits.length === 0 && !isDone}<p class="muted">The effect appears here while you type.</p>{/if}
      <Review edits={form?.conflict ? [] : edits} {isOutdated} {name} {suggestion} ondone={finish} oncancel={cancel} />
    </div>
  </div>
{/snippet}

{#if isInPage}
  <section class="form" aria-label={title}>
    <h2 class="data" tabindex="-1" {@attach holdFocus}>{title}</h2>
    {@render content()}
  </section>
{:else}
  <Dialog {title} {onclose} wide={!!children && !isDone}>{@render content()}</Dialog>
{/if}

<style>
  .columns {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(340px, 100%), 1fr));
    gap: 24px 32px;
  }

  .columns > :global(*) {
    min-width: 0;
  }

  h2 {
    scroll-margin-top: 112px;
    outline: none;
  }

  .page .effect {
    align-self: start;
    gap: 12px;
    padding: 16px 16px 8px;
    border: 1px solid var(--line);
    border-radius: 8px;
  }

  /* The effect stays beside the field that is edited, below what the page keeps at its top. */
  @media (width >= 1100px) {
    .page {
      grid-template-columns: minmax(0, 3fr) minmax(0, 2fr);
    }

    .page .effect {
      /* A long effect scrolls by itself. Otherwise the buttons would cover the reason. */
      --effect-height: max(200px, 100vh - 600px);
      --effect-overflow: auto;

      position: sticky;
      top: 112px;
    }
  }
</style>
