<!-- All tenants with their size and quotas. -->
<script lang="ts">
  import type { Api } from '../../api/description';
  import { May } from '../../api/may.svelte';
  import { get } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import { count, size } from '../../parts/format';
  import Icon from '../../parts/Icon.svelte';
  import List from '../../parts/List.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import Edit from './Edit.svelte';
  import { shareOf } from './tenant';

  const WARNING = 0.9;

  const tenants = new Resource(
    () => async (signal) => (await get<Api['ListTenantsResponse']>('/v1/tenants', { signal })).tenants,
    ['cluster', 'keys', 'config'],
  );
  const sorted = $derived((tenants.data ?? []).toSorted((a, b) => shareOf(b) - shareOf(a) || a.name.localeCompare(b.name)));
  const filter = $derived(router.get('filter').trim().toLowerCase());
  const may = new May(() => ({ change: { verb: 'cluster.tenants', scope: { cluster: true } } }));
  const isEditing = $derived(router.get('do') === 'new' || router.get('do') === 'edit');
  const edited = $derived(tenants.data?.find((one) => one.name === router.get('of')));

  const limit = (value: number, text: (value: number) => string) => (value > 0 ? `of ${text(value)}` : '');
</script>

<Screen title="Tenants" command={command('tenant', 'list')}>
  {#snippet actions()}
    {#if may.is('change')}
      <button class="button primary" type="button" onclick={() => router.change({ do: 'new' })}><Icon name="plus" />New tenant</button>
    {/if}
  {/snippet}

  {#if (tenants.data?.length ?? 0) > 10 || filter}<p class="tools"><Filter name="filter" label="Filter tenants" /></p>{/if}
  <List of={tenants} entries={sorted.filter((one) => one.name.includes(filter))} key={(one) => one.id} {filter}>
    {#snippet empty()}<Empty title="No tenant that you may see" />{/snippet}
    {#snippet head()}
      <th>Tenant</th><th>Quota</th><th class="number">Size</th><th class="number">Keys</th>
      <th class="number">Revision</th><th>Created</th><th><span class="unseen">Actions</span></th>
    {/snippet}
    {#snippet row(tenant)}
      {const share = $derived(shareOf(tenant))}
      <td>
        <a class="strong data" href={router.to('keys', { tenant: tenant.name })}>{tenant.name}</a>
        {#if tenant.incomplete}<State tone="warning">restore not finished</State>
        {:else if tenant.unfinished_swap}<State tone="warning">partly swapped with {tenant.unfinished_swap}</State>{/if}
      </td>
      <td>
        {#if share > 0}
          <span class={['bar', { isHigh: share >= WARNING }]}><span style:width="{Math.min(100 * share, 100)}%"></span></span>
          {#if share >= WARNING}<State tone="warning">{Math.round(share * 100)} %</State>
          {:else}<span>{Math.round(share * 100)} %</span>{/if}
        {:else}<span class="muted">no limit</span>{/if}
      </td>
      <td class="number">{size(tenant.usage.bytes)} <span class="muted">{limit(tenant.quota.bytes, size)}</span></td>
      <td class="number">{count(tenant.usage.keys)} <span class="muted">{limit(tenant.quota.keys, count)}</span></td>
      <td class="number">{count(tenant.revision)}</td>
      <td><When unixMs={tenant.created_unix_ms} /></td>
      <td class="number">
        {#if may.is('change')}
          <button class="button quiet small" type="button" onclick={() => router.change({ do: 'edit', of: tenant.name })} aria-label="Edit limits of {tenant.name}">
            Edit limits
          </button>
        {/if}
      </td>
    {/snippet}
  </List>
  {#if sorted.length === 1}
    <p class="muted hint">
      Each tenant is a store of its own, with its own keys, revisions, limits and access rules. Create one for each
      team or product that must not disturb the others.
    </p>
  {/if}
</Screen>

{#if isEditing && tenants.data}
  <Edit tenant={edited} onclose={() => router.change({ do: undefined, of: undefined })} />
{/if}

<style>
  .bar {
    display: inline-block;
    width: 72px;
    height: 6px;
    margin-right: 8px;
    overflow: hidden;
    border-radius: 3px;
    background: var(--line);
    vertical-align: 2px;
  }

  .bar span {
    display: block;
    height: 100%;
    background: var(--link);
  }

  /* A pattern, so that the warning is visible without colours. */
  .bar.isHigh span {
    background: repeating-linear-gradient(135deg, var(--warning) 0 3px, transparent 3px 5px);
  }

  td:not(:first-child) {
    white-space: nowrap;
  }

  .hint {
    max-width: 560px;
    margin-top: 24px;
  }
</style>
