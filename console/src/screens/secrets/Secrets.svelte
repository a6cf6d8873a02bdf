<!-- All secrets with their current versions. Values are not shown unless the user requests one. -->
<script lang="ts">
  import { chosenEnvironment } from '../../api/environment.svelte';
  import { allBelow, below, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import { personOf } from '../../parts/format';
  import Icon from '../../parts/Icon.svelte';
  import List from '../../parts/List.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import PutSecret from './PutSecret.svelte';
  import { readRotations } from './rotation';
  import { currentOf, readSecrets, type Secret } from './secret';
  import SecretDetails from './SecretDetails.svelte';

  const secrets = new Resource(() => readSecrets, ['secrets', 'config']);
  const rotations = new Resource(() => readRotations, ['secrets', 'config']);
  const may = new May(() => ({ write: below('write', 'secret') }));
  const chosen = $derived(router.get('name'));
  const filter = $derived(router.get('filter').toLowerCase());
  const environment = chosenEnvironment();
  /** Secrets whose values apply in the environment of the page, unless the user asks for all. */
  const isHere = ({ name }: Secret) => {
    const [, place] = name.split('@');
    return !place || !environment.current || environment.lineage.includes(place);
  };
  const shown = $derived(secrets.data?.filter((one) => one.name.toLowerCase().includes(filter) && (router.get('all') || isHere(one))));
  const elsewhere = $derived((secrets.data ?? []).filter((one) => !isHere(one)).length);
</script>

{#if chosen}
  {#key `${router.tenant} ${chosen}`}<SecretDetails name={chosen} />{/key}
{:else}
  <Screen title="Secrets" command={command('secret', 'list')}>
    {#snippet actions()}
      {#if may.is('write')}
        <button class="button" type="button" onclick={() => router.change({ do: 'new' })}><Icon name="plus" />New secret</button>
      {/if}
    {/snippet}
    {#snippet tools()}
      <div class="row">
        <Filter name="filter" label="Filter secrets" />
        {#if elsewhere > 0}
          <label class="row">
            <input type="checkbox" checked={!!router.get('all')} onchange={(event) => router.change({ all: event.currentTarget.checked ? 'yes' : undefined })} />
            also {elsewhere} of other environments
          </label>
        {/if}
      </div>
    {/snippet}
    <List of={secrets} entries={shown} key={(secret) => secret.name} {filter}>
      {#snippet empty()}
        <Empty of="secret" all={allBelow('read_meta', 'secret')} title="No secrets yet" command={command('secret', 'put', 'checkout/db-password')}>
          <p>Documents refer to a secret as <code>{'${secret:checkout/db-password}'}</code>. Only programs that may read it see the value.</p>
        </Empty>
      {/snippet}
      {#snippet head()}<th>Secret</th><th>Current version</th><th>Age</th><th>Next rotation</th><th>Changed by</th><th><span class="unseen">Actions</span></th>{/snippet}
      {#snippet row(secret)}
        {@const current = currentOf(secret)}
        {@const rotation = rotations.data?.get(secret.name)}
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
  </Screen>
  {#if router.get('do') === 'new'}<PutSecret name="" onclose={() => router.change({ do: undefined })} />{/if}
{/if}
