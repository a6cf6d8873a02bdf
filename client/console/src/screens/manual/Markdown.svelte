<!-- The text of a page. Its elements are built from tokens, so HTML in a page is never interpreted, except for `<br>`. -->
<script lang="ts">
  import type { MarkedToken, Token } from 'marked';

  import Table from '../../parts/Table.svelte';
  import { addressOf, decoded, type Page } from './page';

  interface Props {
    page: Page;
    /** Called for a link to the current address, which the browser ignores. */
    onrepeat: () => void;
  }
  const { page, onrepeat }: Props = $props();

  const TAGS: Record<string, string> = { paragraph: 'p', blockquote: 'blockquote', strong: 'strong', em: 'em', del: 'del' };
</script>

{#snippet content(tokens: Token[])}
  {#each tokens as MarkedToken[] as token}
    {#if 'tokens' in token && token.tokens && token.type in TAGS}
      <svelte:element this={TAGS[token.type]}>{@render content(token.tokens)}</svelte:element>
    {:else if token.type === 'text'}
      {#if token.tokens}{@render content(token.tokens)}{:else}{decoded(token.text)}{/if}
    {:else if token.type === 'codespan'}
      <code>{token.text}</code>
    {:else if token.type === 'link'}
      {const href = $derived(addressOf(page, token.href))}
      {#if !href}{@render content(token.tokens)}
      {:else if href.startsWith('#')}<a {href} onclick={() => href === location.hash && onrepeat()}>{@render content(token.tokens)}</a>
      {:else}<a {href} target="_blank" rel="noreferrer">{@render content(token.tokens)}</a>{/if}
    {:else if token.type === 'heading'}
      <svelte:element this={`h${token.depth}`} id="manual-{page.anchors.get(token)}" tabindex="-1">{@render content(token.tokens)}</svelte:element>
    {:else if token.type === 'code'}
      <!-- svelte-ignore a11y_no_noninteractive_tabindex (the arrow keys scroll it) -->
      <pre tabindex="0">{token.text}</pre>
    {:else if token.type === 'list'}
      <svelte:element this={token.ordered ? 'ol' : 'ul'} start={token.start || undefined}>
        {#each token.items as item}<li>{@render content(item.tokens)}</li>{/each}
      </svelte:element>
    {:else if token.type === 'table'}
      <Table>
        <table>
          <thead><tr>{#each token.header as cell}<th>{@render content(cell.tokens)}</th>{/each}</tr></thead>
          <tbody>
            {#each token.rows as row}<tr>{#each row as cell}<td>{@render content(cell.tokens)}</td>{/each}</tr>{/each}
          </tbody>
        </table>
      </Table>
    {:else if token.type === 'image'}
      <img src={addressOf(page, token.href)} alt={token.text} />
    {:else if token.type === 'br' || token.raw === '<br>'}
      <br />
    {:else if token.type === 'escape' || (token.type === 'html' && !token.text.trimStart().startsWith('<!--'))}
      {token.text}
    {/if}
  {/each}
{/snippet}

<article>{@render content(page.tokens)}</article>

<style>
  article {
    font-size: 14px;
    line-height: 23px;
    overflow-wrap: break-word;
  }

  article :global(:is(p, ul, ol, pre, blockquote, .table)) {
    margin-bottom: 14px;
  }

  article :global(:is(h2, h3, h4)) {
    margin: 24px 0 8px;
    outline: none;
    font-size: 15px;
    /* Other screens need this space for a title that stays in sight. */
    scroll-margin-top: -72px;
  }

  article :global(h2) {
    margin-top: 36px;
    font-size: 18px;
  }

  article :global(:is(ul, ol)) {
    padding-left: 24px;
    list-style: revert;
  }

  li {
    margin-block: 4px;
  }

  a {
    text-decoration: underline;
    text-decoration-color: color-mix(in srgb, currentcolor 45%, transparent);
    text-underline-offset: 2px;
  }

  code,
  pre {
    border-radius: 4px;
    background: color-mix(in srgb, var(--text) 6%, var(--panel));
  }

  code {
    padding: 1px 4px;
    font-size: 0.88em;
  }

  /* Output and diagrams are aligned in columns. */
  pre {
    padding: 12px 14px;
    overflow-x: auto;
    line-height: 19px;
    white-space: pre;
  }

  table {
    font-size: 13px;
    line-height: 20px;
  }

  img {
    max-width: 100%;
    border: 1px solid var(--line);
    border-radius: 8px;
  }
</style>
