<!-- Who has changed a flag, when, why, and what exactly. -->
<script lang="ts">
  import { type Applied, readTimeline } from '../../api/configuration';
  import { below, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import { isAboutFlag } from '../../configuration/effects';
  import Timeline from '../../configuration/Timeline.svelte';
  import Differences from '../../parts/Differences.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import { readFlagHistory } from './flag';

  const { application, name }: { application: string; name: string } = $props();

  const PART = 10;
  let enough = $state(PART);
  const may = new May(() => ({ history: below('read_meta') }));
  const asks = $derived(may.isWorthAsking('history'));
  const history = new Resource(() => {
    const [app, flag, count] = [application, name, enough];
    return asks ? (signal) => readDescribed(app, flag, count, signal) : undefined;
  }, ['config']);

  /** The history finds the changes of a flag however old they are, and the timeline has their sentences. */
  async function readDescribed(app: string, flag: string, count: number, signal: AbortSignal): Promise<{ changes: Applied[]; hasMore: boolean }> {
    const { changes, hasMore } = await readFlagHistory(app, flag, count, signal);
    const describe = async (change: Applied): Promise<Applied> => {
      const timeline = await readTimeline({ application: app, document: 'flags', before: change.revision + 1 }, 1, signal);
      const all = timeline.changes.find(({ revision }) => revision === change.revision)?.description?.statements ?? [];
      return { ...change, description: { statements: all.filter((one) => isAboutFlag(one) && one.name === flag), hints: [], omitted: 0, hidden: false } };
    };
    const known = history.isOther ? [] : (history.data?.changes ?? []);
    const described = changes.flatMap(({ change }) => (change ? [known.find(({ revision }) => revision === change.revision) ?? describe(change)] : []));
    return { changes: await Promise.all(described), hasMore };
  }
</script>

{#if asks}
  <section>
    <h2>History</h2>
    <Loaded of={history}>
      {#snippet children({ changes, hasMore })}
        <Timeline {changes}>
          {#snippet details({ items, description })}
            <!-- The description of a very large change does not name every flag. -->
            {#each description?.statements.length ? [] : items as item (item.what)}<p class="data">{item.what}</p><Differences of={item.differences} />{/each}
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
