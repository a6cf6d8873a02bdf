<!-- Values that differ: the old one with a minus, the new one with a plus. -->
<script module lang="ts">
  export interface Difference {
    path: string;
    /** JSON; absent if there was no value, empty if the user may not see it. */
    before?: string | undefined;
    after?: string | undefined;
    /** The comparison of the server; empty if both values are short. Absent if the console has read the two values itself. */
    lines?: readonly { mark: string; text: string }[];
  }
</script>

<script lang="ts">
  import FileLines from './FileLines.svelte';
  import { pretty, visible } from './format';
  import Lines from './Lines.svelte';

  interface Props {
    of: readonly Difference[];
    isWhole?: boolean;
    /** The names of two things that are compared, if they are not two points in time. */
    sides?: readonly [string, string] | undefined;
  }
  const { of, isWhole = false, sides }: Props = $props();
  /** More differences are shown on request. */
  const SHOWN = 200;
  let shown = $state((() => (isWhole ? Infinity : SHOWN))());

  /** Short values fit beside each other. */
  const SHORT = 48;

  const text = (json: string) => (json === '' ? '(hidden)' : visible(pretty(json)));
  /** Of two long values, only the lines that differ are shown. */
  const isLong = ({ before, after, lines }: Difference) => !lines && !!before && !!after && pretty(before).includes('\n') && pretty(after).includes('\n');
  const isShort = (json = '') => json.length <= SHORT && !text(json).includes('\n');
</script>

<ul>
  {#if sides && of.length > 0}<li class="short muted" aria-hidden="true"><span></span><span class="data">− {sides[0]}</span><span class="data">+ {sides[1]}</span></li>{/if}
  {#each of.slice(0, shown) as one (one.path)}
    <li class={{ short: !one.lines?.length && isShort(one.before) && isShort(one.after) }}>
      <code class="data path">{visible(one.path) || '/'}</code>
      {#if one.lines?.length}
        <FileLines of={one.lines} />
      {:else if isLong(one)}
        <Lines before={pretty(one.before ?? '')} after={pretty(one.after ?? '')} />
      {:else}
        {#if one.before !== undefined}
          <pre class="data difference removed"><span aria-hidden="true">−</span><span class="unseen">{sides?.[0] ?? 'before'}:</span>{text(one.before)}</pre>
        {/if}
        {#if one.after !== undefined}
          <pre class="data difference added"><span aria-hidden="true">+</span><span class="unseen">{sides?.[1] ?? 'after'}:</span>{text(one.after)}</pre>
        {/if}
      {/if}
    </li>
  {/each}
</ul>
{#if of.length > shown}
  <button class="button small" type="button" onclick={() => (shown += 10 * SHOWN)}>
    Show more of {of.length} differences
  </button>
{/if}

<style>
  ul {
    display: grid;
    gap: 4px;
  }

  li {
    display: grid;
    gap: 1px;
  }

  .path {
    padding-bottom: 2px;
  }

  li.short {
    grid-template-columns: minmax(96px, 280px) minmax(72px, 200px) minmax(72px, 200px);
    gap: 4px;
  }

  .short .path {
    padding: 2px 0;
  }

  /* A new value without an old one stays in its column. */
  .short .added {
    grid-column: 3;
  }
</style>
