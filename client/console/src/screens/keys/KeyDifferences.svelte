<!-- Keys whose values differ between two states, line by line. -->
<script lang="ts">
  import { fromBase64, readable } from '../../api/bytes';
  import type { KeyDifference, KeyVersion } from '../../api/keys';
  import FileLines from '../../parts/FileLines.svelte';
  import { plural, size } from '../../parts/format';
  import More from '../../parts/More.svelte';
  import { differingLines } from './text';

  interface Props {
    of: readonly KeyDifference[];
    /** Whether these changes are still to be made. Then each has the name of its key. */
    isPreview?: boolean;
  }
  const { of, isPreview = false }: Props = $props();

  /** Larger values would take a browser seconds to compare. */
  const COMPARED_BYTES_MAX = 256 << 10;
  const LINES_SHOWN = 200;
  let shown = $state(50);

  const valueOf = (version: KeyVersion | undefined) => version && fromBase64(version.value);
  const sizeOf = (version: KeyVersion | undefined) => (version ? size(version.value_bytes) : 'no value');
  /** The member leaves values out of large responses. */
  const isComparable = (version: KeyVersion | undefined) =>
    !version || (version.value_bytes <= COMPARED_BYTES_MAX && (version.value !== '' || version.value_bytes === 0));

  function kindOf({ before, after }: KeyDifference): string {
    if (!before) return 'created';
    return after ? 'changed' : 'deleted';
  }
</script>

<ul>
  {#each of.slice(0, shown) as one (one.key)}
    <li>
      {#if isPreview}
        <p><code class="data">{readable(fromBase64(one.key))}</code> <span class="tag">will be {kindOf(one)}</span></p>
      {:else if !one.before || !one.after}
        <p class="muted">The key was {kindOf(one)}.</p>
      {/if}
      {#if isComparable(one.before) && isComparable(one.after)}
        {const lines = $derived(differingLines(valueOf(one.before), valueOf(one.after)))}
        <FileLines of={lines.slice(0, LINES_SHOWN)} />
        {#if lines.length > LINES_SHOWN}<p class="muted">{plural(lines.length - LINES_SHOWN, 'more line differs', 'more lines differ')}.</p>{/if}
      {:else}
        <p class="muted">From {sizeOf(one.before)} to {sizeOf(one.after)}. This is too much to compare here.</p>
      {/if}
    </li>
  {/each}
</ul>
<More bind:shown all={of.length} of="keys" />

<style>
  ul {
    display: grid;
    gap: 12px;
  }

  li {
    display: grid;
    gap: 4px;
  }
</style>
