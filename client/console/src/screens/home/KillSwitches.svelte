<!-- The kill switches of the flags that users get in the environment of the page. The others are found by name. -->
<script lang="ts">
  import { type Applied, type Document, findDocuments } from '../../api/configuration';
  import { May, onLayer } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import { searchConfiguration } from '../../api/search';
  import Filter from '../../parts/Filter.svelte';
  import Icon from '../../parts/Icon.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import { Settled } from '../../parts/settled.svelte';
  import State from '../../parts/State.svelte';
  import { router } from '../../router.svelte';
  import { isDisabled } from '../flags/flag';
  import { type FlagState, isInactive, readStates, stateText, toneOf } from '../flags/state';

  /** The latest changes. Their flags are the likely cause of an incident, so they come first. */
  const { recent }: { recent: readonly Applied[] } = $props();

  /** Each needs a request. */
  const APPLICATIONS_MAX = 8;
  const SHOWN = 4;
  const FOUND_MAX = 20;

  const { environment } = $derived(router);
  const where = $derived(environment || 'the defaults');
  const on = (verb: string, application: string) => onLayer(verb, { application, document: 'flags', place: environment ? `environment/${environment}` : 'defaults' });

  const documents = new Resource(() => (signal) => findDocuments(signal, { document: 'flags' }), ['config']);
  const changedAt = ({ layers }: Document) => Math.max(...layers.map(({ stamp }) => stamp?.unix_ms ?? 0));
  const latest = $derived((documents.data?.documents ?? []).toSorted((a, b) => changedAt(b) - changedAt(a)).flatMap((one) => one.application || []).slice(0, APPLICATIONS_MAX).sort());
  const mayRead = new May<string>(() => (latest.length > 0 ? Object.fromEntries(latest.map((name) => [name, on('read', name)])) : undefined));
  /** As text: equal ones are not read again. */
  const readable = $derived(latest.length > 0 && mayRead.isKnown ? JSON.stringify(latest.filter((name) => mayRead.is(name))) : '');

  const typed = new Settled(() => router.get('flag').trim());
  const flags = new Resource(() => {
    if (!readable) return undefined;
    const [text, names, wanted] = [typed.value, JSON.parse(readable) as string[], environment];
    return (signal) => (text ? search(text, wanted, signal) : readStates(names.map((name) => [name, wanted]), signal));
  }, ['config', 'access']);

  async function search(text: string, wanted: string, signal: AbortSignal): Promise<FlagState[]> {
    const found = await searchConfiguration(text, wanted, FOUND_MAX, signal);
    const matches = found.flags.filter((one) => one.definition);
    const states = await readStates([...new Set(matches.map((one) => one.application))].map((name) => [name, wanted]), signal);
    return matches.flatMap(({ application, flag }) => states.find((one) => one.application === application && one.name === flag) ?? []);
  }

  const changed = $derived(recent.flatMap((one) => one.description?.statements ?? []).map(({ application, name }) => `${application}/${name}`).reverse());
  const recency = ({ application, name }: FlagState) => changed.lastIndexOf(`${application}/${name}`);
  const shown = $derived((typed.value ? flags.data : flags.data?.filter((one) => one.mayDisable && !isInactive(one)).sort((a, b) => recency(b) - recency(a)).slice(0, SHOWN)) ?? []);
</script>

{#if latest.length > 0}
  <section class="card" aria-label="Kill switches">
    <h2 class="data">Kill switches in {where}</h2>
    <Filter name="flag" label="Find any flag" />
    <Loaded of={flags}>
      {#snippet children()}
        {#each shown as one (`${one.application}/${one.name}`)}
          {const { application, name, flag, mayDisable } = $derived(one)}
          <div class="flag">
            <p class="data">
              <a class="strong" href={router.to('flags', { app: application, flag: name })}>{application}/{name}</a><br />
              <State tone={toneOf(one)}>{stateText(one)}</State>
            </p>
            {#if !isDisabled(flag) && mayDisable}
              <a class="button kill" href={router.to('flags', { app: application, flag: name, do: 'off' })} aria-label="Disable {application}/{name} in {where}"><Icon name="power" />Disable…</a>
            {/if}
          </div>
        {:else}
          <p class="muted">{typed.value ? 'No flag that you may see has this name.' : 'No flags to suggest. Type a name to find the flag that you want to disable.'}</p>
        {/each}
      {/snippet}
    </Loaded>
  </section>
{/if}

<style>
  section {
    display: grid;
    gap: 10px;
  }

  .flag {
    display: flex;
    align-items: center;
    justify-content: space-between;
    gap: 12px;
  }

  /* Beside the user's tasks, a column of filled buttons would draw the eye from them. */
  @media (width >= 1100px) {
    .flag .button.kill:not(:hover) {
      border-color: var(--bad);
      background: none;
      color: var(--bad);
    }
  }
</style>
