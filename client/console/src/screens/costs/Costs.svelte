<!-- Who uses how much, and what does it cost? All tenants in a month, or the bill of one. -->
<script lang="ts">
  import { Resource } from '../../api/resource.svelte';
  import { command, option } from '../../parts/command';
  import Filter from '../../parts/Filter.svelte';
  import { count } from '../../parts/format';
  import Gauge from '../../parts/Gauge.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import Month from '../../parts/Month.svelte';
  import More from '../../parts/More.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import When from '../../parts/When.svelte';
  import { DEFAULT_TENANT, router } from '../../router.svelte';
  import Bill from './Bill.svelte';
  import { money, PRICES, readCosts, requestsOf, selectorOf, shareOf } from './cost';

  /** Usage is stored for 62 days. */
  const MONTHS = 3;

  const month = $derived(router.get('month'));
  const of = $derived(router.get('of'));
  const costs = new Resource(() => {
    const [wanted, tenant] = [month, of];
    return (signal) => readCosts(wanted, tenant, signal);
  }, ['config']);
  const filter = $derived(router.get('filter'));
  let shown = $state(100);
  const prices = $derived(
    router.to('documents', { ...PRICES, tenant: DEFAULT_TENANT, env: '', at: costs.data?.complete ? String(costs.data.prices_revision) : undefined }),
  );
</script>

<Screen title={of ? `Costs of ${of}` : 'Costs'} command={command('cost', 'report', ...(of ? [of] : []), ...option('month', month))}>
  {#snippet tools()}
    <div class="row">
      <Month months={MONTHS} />
      {#if of}<a href={router.with({ of: undefined })}>All costs</a>
      {:else if (costs.data?.tenants.length ?? 0) > 10}<Filter name="filter" label="Filter tenants" />{/if}
    </div>
  {/snippet}
  <Loaded of={costs}>
    {#snippet children(data)}
      {const tenants = $derived(data.tenants.filter((one) => one.name.includes(filter)).toSorted((a, b) => Number(b.total) - Number(a.total) || requestsOf(b) - requestsOf(a)))}
      {const requests = $derived(data.tenants.reduce((sum, one) => sum + requestsOf(one), 0))}
      <div class="stack">
        <section class="form">
          {#if data.currency}
            <p class="data">
              <strong class="total">{money(data.total, data.currency)}</strong>
              <span class="muted">{data.complete ? 'for the whole month' : 'until now'}, by the <a href={prices}>price list</a></span>
            </p>
          {:else}
            <p>
              <State tone="neutral">There is no price list, so this is the usage without costs.</State>
              <a href={router.to('documents', { do: 'new', app: PRICES.app, name: PRICES.doc, tenant: DEFAULT_TENANT })}>Create <code>{PRICES.app}/{PRICES.doc}</code></a>
            </p>
          {/if}
          {#each data.notes as note (note)}<p class="data"><State tone="warning">{note}</State></p>{/each}
          <p class="muted">{#if data.counted_unix_ms > 0}Counted until <When unixMs={data.counted_unix_ms} />.{:else}Nothing was counted yet.{/if}</p>
        </section>

        {#if of && data.tenants.length === 1 && data.tenants[0]}
          <Bill tenant={data.tenants[0]} costs={data} {prices} />
        {:else}
          <Table>
            <table>
              <thead>
                <tr>
                  <th>Tenant</th>
                  {#if data.currency}<th class="number">Cost</th><th>Share</th><th>Budget</th>{:else}<th>Share of the requests</th>{/if}
                  <th class="number">Requests</th>
                </tr>
              </thead>
              <tbody>
                {#each tenants.slice(0, shown) as one (one.number)}
                  {const share = $derived(data.currency ? shareOf(one.total, data.total) : requestsOf(one) / Math.max(requests, 1))}
                  <tr>
                    <td class="data"><a class="strong" href={router.with({ of: selectorOf(one, data) })}>{one.name}</a>{#if one.deleted}<span class="muted"> deleted</span>{/if}</td>
                    {#if data.currency}<td class="number">{money(one.total, data.currency)}</td>{/if}
                    <td class="share"><Gauge {share} />{Math.round(100 * share)} %</td>
                    {#if data.currency}
                      <td class="share">
                        {#if one.budget}
                          {const used = $derived(one.budget.used_percent)}
                          <Gauge share={used / 100} tone={used >= 100 ? 'bad' : used >= 80 ? 'warning' : 'good'} />{Math.round(used)} % of {money(one.budget.amount, data.currency)}
                          {#if one.budget.limited_to_requests_per_second > 0}<div><State tone="warning">limited to {one.budget.limited_to_requests_per_second} requests/s</State></div>{/if}
                        {:else}<span class="muted">none</span>{/if}
                      </td>
                    {/if}
                    <td class="number">{count(requestsOf(one))}</td>
                  </tr>
                {/each}
              </tbody>
            </table>
          </Table>
          <More bind:shown all={tenants.length} of="tenants" />
        {/if}
      </div>
    {/snippet}
  </Loaded>
</Screen>

<style>
  .total {
    font-size: 20px;
  }

  .share {
    white-space: nowrap;
  }
</style>
