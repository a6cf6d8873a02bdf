<!-- A modal dialog. It is open as long as it exists. -->
<script lang="ts">
  import type { Snippet } from 'svelte';

  import { enter, leave } from './focus';
  import Icon from './Icon.svelte';

  interface Props {
    title: string;
    onclose: () => void;
    wide?: boolean;
    children: Snippet;
  }
  const { title, onclose, wide = false, children }: Props = $props();
  const id = $props.id();
  let dialog: HTMLDialogElement;
  let heading: HTMLElement;
  let content: HTMLElement;
  /** A dialog that was removed still gets its event, which would end the dialog after it. */
  let isShown = true;

  /** The dialog ends with its component and not before, because the address can mean another one by then. Files that are not chosen cancel, too. */
  function cancel(event: Event): void {
    if (event.target !== dialog) return;
    event.preventDefault();
    onclose();
  }

  $effect(() => {
    const before = document.activeElement;
    dialog.showModal();
    const stop = enter(heading, content);
    return () => {
      isShown = false;
      stop();
      void leave(before);
    };
  });
</script>

<dialog bind:this={dialog} class={{ wide }} aria-labelledby={id} oncancel={cancel} onclose={() => isShown && onclose()}>
  <header>
    <h2 {id} class="data" tabindex="-1" bind:this={heading}>{title}</h2>
    <button class="button quiet small" type="button" aria-label="Close" onclick={onclose}>
      <Icon name="close" />
    </button>
  </header>
  <div class="content" bind:this={content}>{@render children()}</div>
</dialog>

<style>
  dialog {
    width: min(480px, calc(100vw - 16px));
    --top: min(12vh, 96px);
    max-height: calc(100dvh - var(--top) - 16px);
    margin: var(--top) auto auto;
    padding: 0;
    border: 1px solid var(--line);
    border-radius: 10px;
    background: var(--panel);
    color: var(--text);
    box-shadow: 0 16px 48px rgb(0 0 0 / 24%);
  }

  /* Only the content scrolls, between the title and `Buttons`. */
  dialog[open] {
    display: flex;
    flex-direction: column;
    overflow: clip;
  }

  dialog.wide {
    width: min(880px, calc(100vw - 16px));
  }

  dialog::backdrop {
    background: rgb(10 12 14 / 36%);
  }

  header {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: 16px;
    padding: 16px 16px 8px 20px;
    background: var(--panel);
  }

  h2 {
    outline: none;
  }

  .content {
    padding: 4px 20px 20px;
    overflow: auto;
  }

  @media (width < 640px) {
    dialog {
      --top: 8px;
    }
  }
</style>
