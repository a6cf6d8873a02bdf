<!-- A difference that the server has written line by line. -->
<script lang="ts">
  import { visible } from './format';

  const { of }: { of: readonly { mark: string; text: string }[] } = $props();

  const MARKS: Record<string, { kind: string; sign: string; word: string }> = {
    '-': { kind: 'removed', sign: '−', word: 'removed:' },
    '+': { kind: 'added', sign: '+', word: 'added:' },
    '~': { kind: 'changed', sign: '~', word: 'changed:' },
  };
</script>

{#if of.length > 0}
  <div>
    {#each of as line, place (place)}
      {const { kind, sign, word } = $derived(MARKS[line.mark] ?? { kind: 'muted', sign: '', word: '' })}
      <pre class="data difference {kind}"><span aria-hidden="true">{sign}</span><span class="unseen">{word}</span>{visible(line.text)}</pre>
    {/each}
  </div>
{/if}

<style>
  div {
    display: grid;
    gap: 1px;
  }
</style>
