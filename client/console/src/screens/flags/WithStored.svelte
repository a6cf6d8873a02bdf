<!-- Gives a form the stored text of a flag or a segment. -->
<script lang="ts" generics="T extends Flag | Segment">
  import type { Snippet } from 'svelte';

  import { Resource } from '../../api/resource.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import type { Flag, Segment } from './flag';
  import { readStored } from './stored';

  interface Props {
    application: string;
    environment: string;
    path: string;
    /** The definition that the page shows. */
    shown: T;
    /** The form, with the definition and the revision at which it was read. */
    children: Snippet<[T, number]>;
  }
  const { application, environment, path, shown, children: form }: Props = $props();

  // The properties are replaced after every change, which must not remove the form for a moment.
  const asked = $derived(JSON.stringify([application, environment, path]));
  const stored = new Resource(() => {
    const wanted = JSON.parse(asked) as [string, string, string];
    return async (signal) => ({ found: await readStored<T>(...wanted, signal) });
  }, ['config']);

  /** Paths are sorted, but variants have the order that their author chose. */
  function inOrder(definition: T): T {
    if (!('variants' in definition && 'variants' in shown)) return definition;
    const names = Object.keys(shown.variants);
    const variants = Object.entries(definition.variants).sort(([a], [b]) => names.indexOf(a) - names.indexOf(b));
    return { ...definition, variants: Object.fromEntries(variants) };
  }
</script>

<Loaded of={stored}>
  {#snippet children({ found })}
    {#if found}{@render form(inOrder(found.definition), found.revision)}{/if}
  {/snippet}
</Loaded>
