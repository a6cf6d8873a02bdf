<!-- Who has changed a flag, when, why, and what exactly. -->
<script lang="ts">
  import { below, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import Timeline from '../../configuration/Timeline.svelte';
  import Differences from '../../parts/Differences.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import { pathOf, readFlagHistory } from './flag';

  const { application, name }: { application: string; name: string } = $props();

  const PART = 10;
  let enough = $state(PART);
  const may = new May(() => ({ history: below('read_meta') }));
  const asks = $derived(may.isWorthAsking('history'));
  const history = new Resource(() => {
    const [app, flag, count] = [application, name, enough];
    return asks ? (signal) => readFlagHistory(app, flag, count, signal) : undefined;
  }, ['config']);

  const SWITCHES: Record<string, string> = { 'enabled false': 'switched off', 'killed true': 'switched off everywhere', 'enabled true': 'switched on' };

  /** What has happened in a layer, if a word says it all. */
  function inWords(differences: readonly { path: string; before?: string; after?: string }[]): string | undefined {
    const hasVariants = differences.some(({ path }) => path.startsWith('variants/')) && differences.some(({ path }) => path === 'default');
    if (hasVariants && differences.every(({ before }) => before === undefined)) return 'created';
    if (hasVariants && differences.every(({ after }) => after === undefined)) return 'removed';
    const [{ path = '', before, after } = {}, other] = differences;
    if (other) return undefined;
    return SWITCHES[`${path} ${after}`] ?? (after === undefined && SWITCHES[`${path} ${before}`]?.includes('off') ? 'switched on again' : undefined);
  }
</script>

{#if asks}
  <section>
    <h2>History</h2>
    <Loaded of={history}>
      {#snippet children({ changes, hasMore })}
        <Timeline changes={changes.flatMap(({ change }) => change ?? [])} hasValues>
          {#snippet details({ items })}
            {#each items as item (item.what)}
              {@const differences = item.differences.map((one) => ({ ...one, path: one.path.slice(pathOf(name).length + 1) }))}
              {@const place = item.layer?.place.replace('environment/', '').replace(/^defaults$/, 'the defaults')}
              {@const words = inWords(differences)}
              <p class="data">{words ?? 'changed'}{words?.endsWith('everywhere') ? '' : ` in ${place}`}</p>
              {#if !words}<Differences of={differences} />{/if}
            {/each}
          {/snippet}
        </Timeline>
        {#if changes.length === 0 && !hasMore}<p class="muted">No change that you may see. The history may have been shortened.</p>{/if}
        {#if hasMore}<p class="more"><button class="button" type="button" onclick={() => (enough += 5 * PART)}>Show older changes</button></p>{/if}
      {/snippet}
    </Loaded>
  </section>
{/if}

<style>
  .more {
    margin-top: 12px;
  }
</style>
