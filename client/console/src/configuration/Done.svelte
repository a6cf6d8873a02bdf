<!-- The result of a change that was applied or proposed. -->
<script module lang="ts">
  import type { Description, Running, Unreached as UnreachedValue } from '../api/configuration';
  import type { Asked } from './AskFor.svelte';

  export interface Result {
    text: string;
    description: Description | undefined;
    /** The address of the change; `undefined` if nothing was written. */
    address: string | undefined;
    /** For example, new values that look like credentials. */
    warnings: readonly string[];
    /** The documents of an applied change that instances use; `undefined` for a proposal. */
    used?: readonly Running[] | undefined;
    /** Where an applied change has not arrived. */
    unreached?: readonly UnreachedValue[] | undefined;
    /** The address that undoes an applied change. */
    undo?: string | undefined;
    /** The address that takes an applied change to the next environment. */
    promote?: string | undefined;
    /** A change that others must approve. */
    asked?: Asked | undefined;
  }
</script>

<script lang="ts">
  import State from '../parts/State.svelte';
  import AskFor from './AskFor.svelte';
  import { hintsOf } from './effects';
  import Hints from './Hints.svelte';
  import Sentences from './Sentences.svelte';
  import Spread from './Spread.svelte';
  import Unreached from './Unreached.svelte';

  const { result, onfollow }: { result: Result; onfollow?: (value: UnreachedValue) => void } = $props();

  /** The plan has shown them all. Those remain that say why a flag is still on, or why nothing was written. */
  const hints = $derived(hintsOf(result.description, result.unreached).filter(({ kind }) => kind === 'own-switch' || !result.address));
</script>

<div class="done">
  <div class="lines">
    <!-- The button with the focus has disappeared. -->
    <div class="lines" role="status" tabindex="-1" {@attach (status) => status.focus()}>
      <p><State tone={result.unreached?.length || hints.length > 0 ? 'warning' : 'good'}><strong>{result.text}</strong></State> {#if result.address}<a href={result.address}>Show it</a>{/if}</p>
      <Sentences of={result.description} limit={2} />
      <Unreached of={result.unreached ?? []} {onfollow} />
      <Hints of={hints} />
      {#each result.warnings as warning (warning)}<p class="data"><State tone="warning">{warning}</State></p>{/each}
    </div>
    {#if result.asked}<AskFor {...result.asked} />{/if}
    {#if result.used}<Spread documents={result.used} />{/if}
  </div>
  {#if result.undo}
    <div class="row">
      <a class="button" href={result.undo}>Undo…</a>
      {#if result.promote}<a class="button" href={result.promote}>Promote…</a>{/if}
    </div>
  {/if}
</div>

<style>
  .done {
    display: flex;
    flex-wrap: wrap;
    align-items: start;
    justify-content: space-between;
    gap: 8px 16px;
  }

  .lines {
    display: grid;
    gap: 4px;
    outline: none;
  }
</style>
