<!-- Links to the keys of the other tenants, for users who find none in this one. -->
<script lang="ts">
  import type { Api } from '../../api/description';
  import { May } from '../../api/may.svelte';
  import { get } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import { router } from '../../router.svelte';

  const SHOWN = 5;

  const may = new May(() => ({ tenants: { verb: 'cluster.tenants', scope: { cluster: true } } }));
  const asks = $derived(may.isWorthAsking('tenants'));
  const list = new Resource(() => (asks ? (signal) => get<Api['ListTenantsResponse']>('/v1/tenants', { signal }) : undefined));
  const others = $derived((list.data?.tenants ?? []).map(({ name }) => name).filter((name) => name !== router.tenant));
</script>

{#if others.length > 0}
  <p class="data">
    This is the tenant <strong>{router.tenant}</strong>. Other tenants have their own keys:
    {#each others.slice(0, SHOWN) as tenant, place (tenant)}{place > 0 ? ', ' : ''}<a href={router.to('keys', { tenant })}>{tenant}</a>{/each}{others.length > SHOWN ? ', …' : ''}
  </p>
{/if}
