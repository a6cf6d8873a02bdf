<!-- What a write does, in the sentences of the member. -->
<script lang="ts">
  import type { Description, Statement } from '../api/configuration';
  import { plural, visible } from '../parts/format';
  import { isExample, isMain } from './effects';

  interface Props {
    of: Description | undefined;
    /** More sentences appear on request. */
    limit?: number;
    /** Whether they are the main content of a page or dialog. */
    isLarge?: boolean;
    /** Whether the affected users of flags follow their sentences. */
    hasExamples?: boolean;
  }
  const { of, limit = Infinity, isLarge = false, hasExamples = false }: Props = $props();

  let isExpanded = $state(false);
  const all = $derived((of?.statements ?? []).filter((one) => isMain(one) || (hasExamples && isExample(one))));
  const shown = $derived(isExpanded || all.length <= limit + 1 ? all : all.slice(0, limit));

  /** The text around "before → after", if the sentence has this form. */
  function around({ text, before, after }: Statement): [string, string] | undefined {
    const transition = `${before} → ${after}`;
    const start = before && after ? text.indexOf(transition) : -1;
    return start < 0 ? undefined : [text.slice(0, start), text.slice(start + transition.length)];
  }
</script>

{#if all.length > 0}
  <div class={['sentences', { large: isLarge }]}>
    {#each shown as one, place (place)}
      {const parts = $derived(around(one))}
      <p class={['data', { example: isExample(one), loss: one.action === 'deleted' || one.action === 'disabled' }]}>
        {#if parts}{visible(parts[0])}<bdi class="before">{visible(one.before)}</bdi> → <bdi class="after">{visible(one.after)}</bdi>{visible(parts[1])}{:else}{visible(one.text)}{/if}
      </p>
    {/each}
    {#if shown.length < all.length}
      <button class="button small" type="button" onclick={() => (isExpanded = true)}>Show {all.length - shown.length} more</button>
    {:else if of?.omitted}
      <span class="muted">More changes in {plural(of.omitted, 'document, secret or setting', 'documents, secrets or settings')}.</span>
    {/if}
  </div>
{/if}

<style>
  .sentences {
    display: grid;
    gap: 4px;
    justify-items: start;
  }

  .large {
    gap: 8px;
  }

  .large p {
    padding-left: 10px;
    border-left: 3px solid var(--link);
    font-size: 15px;
    font-weight: 500;
    line-height: 24px;
  }

  /* Examples of who is affected explain the sentence before them. */
  .large .example {
    margin-top: -8px;
    padding-top: 4px;
    font-size: 13px;
    font-weight: 400;
    line-height: 20px;
  }

  .large .loss {
    border-color: var(--bad);
  }

  bdi {
    padding: 1px 4px;
    border-radius: 4px;
  }

  .before {
    background: var(--removed-ground);
    color: var(--removed);
  }

  .after {
    background: var(--added-ground);
    color: var(--added);
  }
</style>
