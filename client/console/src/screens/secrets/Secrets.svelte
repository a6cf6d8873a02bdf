<!-- All secrets: by environment, or with their versions and rotations. Values are not shown unless the user requests one. -->
<script lang="ts">
  import { chosenEnvironment } from '../../api/environment.svelte';
  import { allBelow, below, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import Choices from '../../parts/Choices.svelte';
  import { usualColumns } from '../../parts/columns';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import { personOf } from '../../parts/format';
  import Icon from '../../parts/Icon.svelte';
  import List from '../../parts/List.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import Tabs from '../../parts/Tabs.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import PasteSecrets from './PasteSecrets.svelte';
  import PutSecret from './PutSecret.svelte';
  import { readRotations } from './rotation';
  import { currentOf, parts, readSecrets, type Secret } from './secret';
  import SecretDetails from './SecretDetails.svelte';
  import SecretTable from './SecretTable.svelte';

  const secrets = new Resource(() => readSecrets, ['secrets', 'config']);
  const isList = $derived(router.get('view') === 'rotation' || !!router.get('all'));
  const rotations = new Resource(() => (isList ? readRotations : undefined), ['secrets', 'config']);
  const may = new May(() => ({ write: below('write', 'secret') }));
  const chosen = $derived(router.get('name'));
  const filter = $derived(router.get('filter').toLowerCase());
  const environment = chosenEnvironment();
  /** Secrets whose values apply in the environment of the page, unless the user asks for all. */
  const isHere = ({ name }: Secret) => {
    const [, place] = name.split('@');
    return !place || !environment.current || environment.lineage.includes(place);
  };
  const environments = $derived((environment.all ?? []).map((one) => one.name));
  /** A row of the table needs the secrets of all environments, so only the list looks at the part after the `@`. */
  const matching = $derived(secrets.data?.filter(({ name }) => (isList ? name : parts(name)[0]).toLowerCase().includes(filter)));
  const shown = $derived(matching?.filter((one) => router.get('all') || isHere(one)));
  const elsewhere = $derived((secrets.data ?? []).filter((one) => !isHere(one)).length);
  const onclose = () => router.change({ do: undefined, of: undefined });
</script>

{#if chosen}
  {#key `${router.tenant} ${chosen}`}<SecretDetails name={chosen} />{/key}
{:else}
  <Screen title="Secrets" command={command('secret', 'list')}>
    {#snippet actions()}
      {#if may.is('write')}
        <button class="button" type="button" onclick={() => router.change({ do: 'paste' })}>Paste .env…</button>
        <button class="button primary" type="button" onclick={() => router.change({ do: 'new' })}><Icon name="plus" />New secret</button>
      {/if}
    {/snippet}
    {#snippet tools()}
      <div class="row">
        <Filter name="filter" label="Filter secrets" />
        {#if !isList && environments.length > 0}
          {#if environments.length > 1}<Choices name="in" label="Environments" options={environments} otherwise={usualColumns(environments, router.environment)} />{/if}
          <label class="row">
            <input type="checkbox" checked={!!router.get('missing')} onchange={(event) => router.change({ missing: event.currentTarget.checked ? 'yes' : undefined })} />
            only those that are missing somewhere
          </label>
        {:else if elsewhere > 0}
          <label class="row">
            <input type="checkbox" checked={!!router.get('all')} onchange={(event) => router.change({ all: event.currentTarget.checked ? 'yes' : undefined })} />
            also {elsewhere} of other environments
          </label>
        {/if}
      </div>
      <Tabs
        label="Views"
        tabs={[
          { title: 'By environment', address: router.with({ view: undefined, all: undefined }), isCurrent: !isList },
          { title: 'Rotation', address: router.with({ view: 'rotation' }), isCurrent: isList },
        ]}
      />
    {/snippet}
    {#if !isList && matching?.length}
      <Loaded of={secrets}>{#snippet children()}<SecretTable secrets={matching} isMissingOnly={!!router.get('missing')} />{/snippet}</Loaded>
    {:else}
      <List of={secrets} entries={shown} key={(secret) => secret.name} {filter}>
        {#snippet empty()}
          <Empty of="secret" all={allBelow('read_meta', 'secret')} title="No secrets yet" command={command('secret', 'put', 'checkout/db-password')}>
            <p>Documents refer to a secret as <code>{'${secret:checkout/db-password}'}</code>. Only clients that may read it see the value.</p>
          </Empty>
        {/snippet}
        {#snippet head()}<th>Secret</th><th>Current version</th><th>Age</th><th>Next rotation</th><th>Changed by</th><th><span class="unseen">Actions</span></th>{/snippet}
        {#snippet row(secret)}
          {const current = $derived(currentOf(secret))}
          {const rotation = $derived(rotations.data?.get(secret.name))}
          <td><a class="strong data" href={router.to('secrets', { name: secret.name })}>{secret.name}</a></td>
          <td>{current ? `version ${current.number}` : 'none yet'}</td>
          <td>{#if current}<When unixMs={current.created_unix_ms} />{/if}</td>
          <td>
            {#if !rotations.data}<span class="muted">unknown</span>
            {:else if !rotation}<span class="muted">none</span>
            {:else if rotation.needs_operator}<State tone="bad">needs an operator</State>
            {:else if rotation.paused}<State tone="warning">paused</State>
            {:else if rotation.next_unix_ms > 0}<When unixMs={rotation.next_unix_ms} />
            {:else}on request{/if}
          </td>
          <td class="data">{personOf(secret.changed_by) || 'unknown'}</td>
          <td class="actions">
            {#if may.is('write')}<a class="button small" href={router.to('secrets', { name: secret.name, do: 'rotate' })} aria-label="Rotate {secret.name}">Rotate</a>{/if}
          </td>
        {/snippet}
      </List>
    {/if}
  </Screen>
  {#if router.get('do') === 'new'}<PutSecret name="" {onclose} />
  {:else if router.get('do') === 'paste'}<PasteSecrets secrets={secrets.data ?? []} {onclose} />{/if}
{/if}
