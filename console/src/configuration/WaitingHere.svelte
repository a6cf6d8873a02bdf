<!-- The waiting changes of a document, or of a part of it. -->
<script lang="ts">
  import { Resource } from '../api/resource.svelte';
  import { clock } from '../parts/clock.svelte';
  import { personOf } from '../parts/format';
  import State from '../parts/State.svelte';
  import { router } from '../router.svelte';
  import { needsOf } from './effects';
  import { contentOfChange, type Pending, readPending } from './pending';

  interface Props {
    application: string;
    document: string;
    /** A JSON pointer. */
    path?: string;
  }
  const { application, document, path = '' }: Props = $props();

  const SHOWN = 3;

  const pending = new Resource(() => readPending, ['changes', 'config']);
  function stateOf({ plan }: Pending): string {
    const missing = plan ? needsOf(plan, clock.now).filter((need) => !need.isMet) : [];
    return missing.some(({ text }) => text.includes('approval')) ? 'waits for approval' : 'waits to be applied';
  }
  const isBelow = (one: string, other: string) => one === other || one.startsWith(`${other}/`);
  const here = $derived(
    (pending.data ?? []).flatMap((change) => {
      const items = change.items
        .filter(({ layer }) => layer?.document === document && (layer.application === application || layer.application === ''))
        .map((item) => ({ ...item, differences: item.differences.filter((one) => isBelow(one.path, path) || isBelow(path, one.path)) }))
        .filter((item) => item.differences.length > 0 || path === '');
      return items.length > 0 ? [{ ...change, items }] : [];
    }),
  );
</script>

{#if here.length > 0}
  <ul>
    {#each here.slice(0, SHOWN) as change (change.id)}
      <li class="data">
        <State tone="warning">{stateOf(change)}</State>
        <a href={router.to('changes', { waiting: change.id })}>{contentOfChange(change.items)}</a>
        <span class="muted">by <bdi>{personOf(change.author_name || change.author)}</bdi>{change.reason ? `: ${change.reason}` : ''}</span>
      </li>
    {/each}
    {#if here.length > SHOWN}<li><a href={router.to('changes')}>More waiting changes</a></li>{/if}
  </ul>
{/if}

<style>
  ul {
    margin-bottom: 16px;
  }
</style>
