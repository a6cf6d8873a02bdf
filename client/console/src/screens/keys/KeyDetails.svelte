<!-- One key: its value or its history. -->
<script lang="ts">
  import { readable } from '../../api/bytes';
  import Icon from '../../parts/Icon.svelte';
  import Tabs from '../../parts/Tabs.svelte';
  import { router } from '../../router.svelte';
  import { keyAddress } from './address';
  import KeyHistory from './KeyHistory.svelte';
  import KeyValue from './KeyValue.svelte';

  const { name }: { name: string } = $props();

  const isHistory = $derived(router.get('view') === 'history');
  const tabs = $derived([
    { title: 'Value', address: keyAddress(name), isCurrent: !isHistory },
    { title: 'History', address: keyAddress(name, { view: 'history' }), isCurrent: isHistory },
  ]);
  let value = $state<ReturnType<typeof KeyValue>>();

  function press(event: KeyboardEvent): void {
    const isElsewhere = value?.isBeingEdited() || document.querySelector('dialog[open]');
    if (event.key === 'Escape' && !isElsewhere) router.open(keyAddress(undefined));
  }
</script>

<svelte:window onkeydown={press} />

<section aria-label="Key">
  <div>
    <header>
      <h2 class="mono data">{readable(name)}</h2>
      <a class="button quiet small" href={keyAddress(undefined)} aria-label="Close"><Icon name="close" /></a>
    </header>
    <Tabs {tabs} label="Views of the key" />
  </div>
  {#if isHistory}<KeyHistory {name} />{:else}<KeyValue {name} bind:this={value} />{/if}
</section>

<style>
  section {
    position: relative;
    display: flex;
    flex: 1 1 55%;
    flex-direction: column;
    gap: 16px;
    min-width: 0;
    padding: 0 0 24px 24px;
    overflow-y: auto;
    border-left: 1px solid var(--line);
  }

  header {
    display: flex;
    align-items: start;
    gap: 8px;
  }

  h2 {
    flex: 1;
    font-size: 13px;
  }

  @media (width < 1100px) {
    section {
      padding-left: 0;
      border: 0;
    }
  }
</style>
