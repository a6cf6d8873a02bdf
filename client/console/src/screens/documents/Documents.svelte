<!-- All configuration documents, or one of them. -->
<script lang="ts">
  import { ALL, type Document as Found, findDocuments, type Layer } from '../../api/configuration';
  import { below, everywhere, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import FirstDialog from '../../configuration/first/FirstDialog.svelte';
  import FirstSteps from '../../configuration/first/FirstSteps.svelte';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import { authorOf, plural } from '../../parts/format';
  import Filter from '../../parts/Filter.svelte';
  import Icon from '../../parts/Icon.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import More from '../../parts/More.svelte';
  import Screen from '../../parts/Screen.svelte';
  import { Settled } from '../../parts/settled.svelte';
  import Tabs from '../../parts/Tabs.svelte';
  import Table from '../../parts/Table.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import AddValue from './AddValue.svelte';
  import Document from './Document.svelte';
  import Schema from './Schema.svelte';
  import Schemas from './Schemas.svelte';

  /** Documents that are read at first, and how many more when the user scrolls to the end. */
  const PART = 200;
  const filter = $derived(router.get('filter').trim());
  const asked = new Settled(() => filter);
  /** More documents are the same data, so this is not a state that the request reads. */
  let enough = PART;
  let shownMax = $state(PART);
  const documents = new Resource(() => {
    const text = asked.value;
    return (signal) => findDocuments(signal, { text, enough });
  }, ['config']);
  $effect(() => {
    if (shownMax <= enough) return;
    enough = shownMax;
    documents.refresh();
  });
  /** The documents of each application, in the order of the list. */
  function grouped(found: readonly Found[]): Found[][] {
    const groups: Found[][] = [];
    for (const one of found) {
      if (groups.at(-1)?.[0]?.application === one.application) groups.at(-1)?.push(one);
      else groups.push([one]);
    }
    return groups;
  }
  const may = new May(() => ({ write: below('write'), propose: below('propose'), export: everywhere('read') }));
  const isSchemas = $derived(router.get('view') === 'schemas');
  const maySchema = new May(() => ({ write: below('write', 'schema'), propose: below('propose', 'schema') }));
  /** Places that are shown for each document. */
  const PLACES_MAX = 8;
  const PARAMETERS: Record<string, string> = { environment: 'env', region: 'region', labels: 'labels' };

  /** A document as instances in a place see it. */
  function addressOf({ application, document }: Pick<Layer, 'application' | 'document'>, place = ''): string {
    const [kind = '', ...name] = place.split('/');
    const parameter = PARAMETERS[kind];
    const target = parameter ? { [parameter]: name.join('/') } : place === 'defaults' ? { env: '' } : {};
    return router.to('documents', { app: application || ALL, doc: document, ...target });
  }

  const newest = (layers: { stamp?: { unix_ms: number; who: string } }[]) =>
    layers.reduce((last, { stamp }) => (stamp && stamp.unix_ms > last.unix_ms ? stamp : last), { unix_ms: 0, who: '' });
</script>

{#if router.get('doc')}
  {#key `${router.tenant} ${router.get('app')}/${router.get('doc')}`}
    <Document application={router.get('app') === ALL ? '' : router.get('app')} document={router.get('doc')} />
  {/key}
{:else if router.get('schema')}
  {const schema = $derived(router.get('schema'))}
  {#key `${router.tenant} ${schema}`}<Schema name={schema === '+' ? '' : schema} />{/key}
{:else}
  <Screen title="Documents" command={isSchemas ? command('schema', 'list') : command('config', 'list')}>
    {#snippet actions()}
      {#if !isSchemas && (documents.data?.documents.length || asked.value)}
        {#if may.is('write', 'propose')}<a class="button quiet" href={router.with({ do: 'import' })}>Import…</a>{/if}
        {#if may.is('export')}<a class="button quiet" href={router.with({ do: 'export' })}>Export…</a>{/if}
      {/if}
      {#if isSchemas && maySchema.is('write', 'propose')}
        <a class="button primary" href={router.to('documents', { schema: '+' })}><Icon name="plus" />New schema</a>
      {:else if !isSchemas && may.is('write', 'propose') && (documents.data?.documents.length !== 0 || asked.value)}
        <button class="button primary" type="button" onclick={() => router.change({ do: 'new' })}><Icon name="plus" />New document</button>
      {/if}
    {/snippet}
    {#snippet tools()}
      <div class="form">
        <Filter name="filter" label="Filter {isSchemas ? 'schemas' : 'documents'}" />
        <Tabs
          label="Configuration"
          tabs={[
            { title: 'Documents', address: router.with({ view: undefined }), isCurrent: !isSchemas },
            { title: 'Schemas', address: router.with({ view: 'schemas' }), isCurrent: isSchemas },
          ]}
        />
      </div>
    {/snippet}

    {#if isSchemas}
      <Schemas />
    {:else}
      <Loaded of={documents}>
        {#snippet children({ documents: found, isComplete })}
          {#if found.length === 0 && !asked.value}
            <Empty of="document" all={everywhere('list')} title="No documents yet" command={command('app', 'create', 'checkout')}>
              <p>A document holds the configuration of an application. Its application is created with it.</p>
              {#if may.is('write', 'propose')}
                <FirstSteps />
              {/if}
            </Empty>
          {:else if found.length === 0}
            <Empty title="No document contains “{asked.value}”" />
          {:else}
            <Table>
              <table>
                <thead><tr><th class="name">Document</th><th>Set in</th><th class="change">Last change</th></tr></thead>
                {#each grouped(found) as group (group[0]?.application)}
                  <tbody>
                    <tr class="group">
                      <th colspan="3" scope="rowgroup" class="data">
                        {#if group[0]?.application}<a href={router.to('applications', { app: group[0].application })}>{group[0].application}</a>{:else}All applications{/if}
                        <span class="muted">{group[0]?.description}</span>
                      </th>
                    </tr>
                    {#each group as one (one.document)}
                      {const last = $derived(newest(one.layers))}
                      <tr>
                        <td><a class="data" href={addressOf(one)}>{one.document}</a></td>
                        <td class="places">
                          {#each one.layers.slice(0, PLACES_MAX) as { layer } (layer.place)}
                            <a class="tag" href={addressOf(one, layer.place)}>{layer.place}</a>
                          {/each}
                          {#if one.layers.length > PLACES_MAX}<span class="muted">and {plural(one.layers.length - PLACES_MAX, 'more place')}</span>{/if}
                        </td>
                        <td class="data"><When unixMs={last.unix_ms} /> <span class="muted">by {authorOf(last)}</span></td>
                      </tr>
                    {/each}
                  </tbody>
                {/each}
              </table>
            </Table>
            {#if !isComplete && found.length >= shownMax}<More bind:shown={shownMax} of="documents" />{/if}
          {/if}
        {/snippet}
      </Loaded>
    {/if}
  </Screen>
  <FirstDialog />
  {#if router.get('do') === 'new'}
    <AddValue application={router.get('app')} onclose={() => router.change({ do: undefined, app: undefined, name: undefined })} />
  {/if}
{/if}

<style>
  table {
    table-layout: fixed;
  }

  .name {
    width: 30%;
  }

  .change {
    width: 25%;
  }

  .places a {
    margin: 0 4px 4px 0;
  }

  .group th {
    padding-top: 20px;
    color: var(--text);
    font-size: 13px;
    font-weight: 600;
    white-space: normal;
  }

  .group .muted {
    margin-left: 8px;
    font-weight: 400;
  }
</style>
