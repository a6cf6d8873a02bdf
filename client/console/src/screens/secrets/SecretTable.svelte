<!-- Secrets by environment: which one has its own value, which one inherits it, and where it is missing. -->
<script lang="ts">
  import { stageOf } from '../../api/configuration';
  import { chosenEnvironment } from '../../api/environment.svelte';
  import { allBelow, below, May } from '../../api/may.svelte';
  import { choicesOf } from '../../parts/Choices.svelte';
  import { usualColumns } from '../../parts/columns';
  import Empty from '../../parts/Empty.svelte';
  import More from '../../parts/More.svelte';
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { currentOf, parts, type Secret } from './secret';

  const { secrets, isMissingOnly = false }: { secrets: readonly Secret[]; isMissingOnly?: boolean } = $props();

  const environment = chosenEnvironment();
  const chosen = $derived(choicesOf(router.get('in')));
  const columns = $derived(chosen.length > 0 ? chosen : usualColumns((environment.all ?? []).map((one) => one.name), router.environment));
  /** Where each environment looks for a secret, in this order; empty are the defaults. */
  const lineages = $derived(new Map(columns.map((name) => [name, [...environment.lineageOf(environment.all?.find((one) => one.name === name)), '']])));
  const stored = $derived(new Map(secrets.filter(currentOf).map((one) => [one.name, one])));
  const fullName = (name: string, place: string) => (place ? `${name}@${place}` : name);
  const sourceOf = (name: string, column: string) => lineages.get(column)?.find((place) => stored.has(fullName(name, place)));

  /** An environment such as `base` only passes values on. No program runs in it, so it lacks nothing. */
  const isBase = (column: string) => !!environment.all?.some((one) => one.name === column && stageOf(one) < 0) && !!environment.all?.some((one) => one.state?.parent === column);
  const inUse = $derived(columns.filter((column) => !isBase(column)));

  const names = $derived([...new Set(secrets.map((one) => parts(one.name)[0]))].sort());
  const found = $derived(isMissingOnly ? names.filter((name) => inUse.some((column) => sourceOf(name, column) === undefined)) : names);
  let shown = $state(100);

  // A secret is only missing if the user would see it in every place from which it could come.
  const may = new May(() => ({ all: allBelow('list', 'secret'), write: below('write', 'secret') }));
  const pathOf = (name: string, place: string) => `secret/${place ? `environment/${place}` : 'defaults'}/${name.replace(/\/.*/, '')}`;
  const mayList = new May<string>(() => {
    if (!may.isForbidden('all')) return undefined;
    const paths = found.slice(0, shown).flatMap((name) => [...lineages.values()].flat().map((place) => pathOf(name, place)));
    return Object.fromEntries(paths.map((path) => [path, allBelow('list', path)]));
  });
  const seesAll = (name: string, column: string) => may.is('all') || (lineages.get(column) ?? []).every((place) => mayList.is(pathOf(name, place)));
  const addressOf = (name: string, place: string) => router.to('secrets', { name: fullName(name, place), env: place || undefined });
  /** The name opens the value that applies in the environment of the page, or else any. */
  const firstPlace = (name: string) => sourceOf(name, router.environment) ?? parts(secrets.find((one) => parts(one.name)[0] === name)?.name ?? '')[1];
</script>

{#snippet own(name: string, place: string)}
  {const version = $derived(currentOf(stored.get(fullName(name, place)) as Secret))}
  <a href={addressOf(name, place)} aria-label="version {version?.number} of {fullName(name, place)}">version {version?.number}</a>
  <div class="muted"><When unixMs={version?.created_unix_ms ?? 0} /></div>
{/snippet}

{#if found.length === 0}
  <Empty title="No secret is missing in these environments" />
{:else}
  <Table pinned>
    <table>
      <thead><tr><th>Secret</th><th>defaults</th>{#each columns as column (column)}<th class="data">{column}</th>{/each}</tr></thead>
      <tbody>
        {#each found.slice(0, shown) as name (name)}
          <tr>
            <td><a class="strong data" href={router.to('secrets', { name: fullName(name, firstPlace(name)) })}>{name}</a></td>
            <td>{#if stored.has(name)}{@render own(name, '')}{:else}<span class="muted">none</span>{/if}</td>
            {#each columns as column (column)}
              {const source = $derived(sourceOf(name, column))}
              <td class="data">
                {#if source === column}{@render own(name, column)}
                {:else if source !== undefined}<span class="muted">from {source || 'the defaults'}</span>
                {:else if !inUse.includes(column)}<span class="muted">none</span>
                {:else if !seesAll(name, column)}<span class="muted">none that you may see</span>
                {:else}
                  <State tone="warning">missing</State>
                  {#if may.is('write')}<div><a href={router.to('secrets', { do: 'new', of: name, env: column })} aria-label="Add {name} in {column}">Add…</a></div>{/if}
                {/if}
              </td>
            {/each}
          </tr>
        {/each}
      </tbody>
    </table>
  </Table>
  <More bind:shown all={found.length} of="secrets" />
{/if}
