<!-- The frame of a screen: its title, its tools, and the command that does the same. -->
<script lang="ts">
  import type { Snippet } from 'svelte';

  import Copy from './Copy.svelte';
  import { tab } from './tab.svelte';

  interface Props {
    title: string;
    /** The equivalent command line, if there is one. */
    command: string | undefined;
    /** Buttons beside the title. */
    actions?: Snippet;
    /** Filters below the title. */
    tools?: Snippet;
    /** Whether the content fills the height and scrolls by itself. */
    fills?: boolean;
    children: Snippet;
  }
  const { title, command, actions, tools, fills = false, children }: Props = $props();
</script>

<svelte:head><title>{tab.waiting > 0 ? `(${tab.waiting}) ` : ''}{title} · Meridian</title></svelte:head>

<div class={['screen', { fills }]}>
  <header>
    <h1 class="data" tabindex="-1">{title}</h1>
    {#if actions}<div class="row actions main-actions">{@render actions()}</div>{/if}
  </header>
  {#if tools}<div class="tools">{@render tools()}</div>{/if}
  <div class="content">{@render children()}</div>
  {#if command !== undefined}
    <footer>
      <span class="unseen">The same on the command line:</span>
      <code data-command={command}><span class="prompt" aria-hidden="true">$</span>{command}</code>
      <Copy text={command} what="command" />
    </footer>
  {/if}
</div>

<style>
  .screen {
    display: flex;
    flex-direction: column;
    min-height: 100%;
  }

  .screen.fills {
    height: 100%;
  }

  header {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 8px 16px;
    min-height: 56px;
    padding: 12px var(--gutter);
  }

  h1 {
    flex: 1 1 auto;
    outline: none;
  }

  .tools {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: 12px;
    padding: 0 var(--gutter) 16px;
  }

  .tools > :global(a) {
    justify-self: start;
  }

  .content {
    flex: 1;
    min-height: 0;
    min-width: 0;
    padding: 4px var(--gutter) 32px;
  }

  .fills .content {
    display: flex;
    flex-direction: column;
    padding-bottom: 0;
  }

  footer {
    position: sticky;
    bottom: 0;
    display: flex;
    align-items: center;
    gap: 8px;
    min-height: var(--command-height);
    padding: 4px var(--gutter);
    border-top: 1px solid var(--line);
    background: var(--panel);
    color: var(--muted);
  }

  .prompt {
    margin-right: 8px;
  }

  footer code {
    min-width: 0;
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }

  /* The main action stays in sight. */
  @media (width >= 640px) and (height >= 600px) {
    header:has(:global(.primary)),
    .content :global(.tools.main-actions) {
      position: sticky;
      z-index: 2;
      top: 0;
      background: var(--panel);
    }
  }

  /* Phones have no room for a command that is always in sight. */
  @media (width < 640px) {
    footer {
      position: static;
    }
  }
</style>
