<!-- All applications, or the page of one. -->
<script lang="ts">
  import { findDocuments, readApplications } from '../../api/configuration';
  import { allBelow, everywhere, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import FirstDialog from '../../configuration/first/FirstDialog.svelte';
  import FirstSteps from '../../configuration/first/FirstSteps.svelte';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import Icon from '../../parts/Icon.svelte';
  import List from '../../parts/List.svelte';
  import Screen from '../../parts/Screen.svelte';
  import { router } from '../../router.svelte';
  import Application from './Application.svelte';

  /** Applications beyond these documents are listed without theirs. */
  const DOCUMENTS_MAX = 1_000;
  const SHOWN_MAX = 8;

  const chosen = $derived(router.get('app'));
  const applications = new Resource(() => readApplications, ['config']);
  const documents = new Resource(() => (chosen ? undefined : (signal) => findDocuments(signal, { enough: DOCUMENTS_MAX })), ['config']);
  const may = new May(() => ({ write: allBelow('write', 'application'), propose: allBelow('propose', 'application'), all: everywhere('write') }));
  const filter = $derived(router.get('filter').trim().toLowerCase());
  const found = $derived(applications.data?.filter(({ name, state }) => `${name} ${state?.description}`.toLowerCase().includes(filter)));
  const documentsOf = $derived.by(() => {
    const names = new Map<string, string[]>();
    for (const { application, document } of documents.data?.documents ?? []) names.set(application, [...(names.get(application) ?? []), document]);
    return names;
  });
</script>

{#if chosen}
  {#key `${router.tenant} ${chosen}`}<Application name={chosen} {applications} />{/key}
{:else}
  <Screen title="Applications" command={command('app', 'list')}>
    {#snippet actions()}
      {#if may.is('write', 'propose')}
        <button class="button primary" type="button" onclick={() => router.change({ do: 'application' })}><Icon name="plus" />New application</button>
      {/if}
    {/snippet}
    {#snippet tools()}<Filter name="filter" label="Filter applications" />{/snippet}
    <List of={applications} entries={found} key={(one) => one.name} {filter}>
      {#snippet empty()}
        <Empty of="application" all={everywhere('list')} title="No applications yet" command={command('app', 'create', 'checkout')}>
          <p>An application has documents with values, flags and secrets, in every environment.</p>
          {#if may.is('all')}<FirstSteps />{/if}
        </Empty>
      {/snippet}
      {#snippet head()}<th>Application</th><th>Description</th><th class="wide">Documents</th>{/snippet}
      {#snippet row({ name, state })}
        {const own = $derived(documentsOf.get(name) ?? [])}
        <td><a class="strong data" href={router.to('applications', { app: name })}>{name}</a></td>
        <td class="data muted">{state?.description}</td>
        <td class="data documents">
          {#each own.slice(0, SHOWN_MAX) as document (document)}
            <a class="tag" href={document === 'flags' ? router.to('flags', { app: name }) : router.to('documents', { app: name, doc: document })}>{document}</a>
          {:else}{#if documents.data?.isComplete}<span class="muted">none yet</span>{/if}{/each}
          {#if own.length > SHOWN_MAX}<span class="muted">and {own.length - SHOWN_MAX} more</span>{/if}
        </td>
      {/snippet}
    </List>
  </Screen>
  <FirstDialog />
{/if}

<style>
  .documents a {
    margin: 0 4px 4px 0;
  }
</style>
