<!-- The bill of a tenant: each line with its quantity and price, and what the tenant has used. -->
<script lang="ts">
  import { May } from '../../api/may.svelte';
  import Gauge from '../../parts/Gauge.svelte';
  import Table from '../../parts/Table.svelte';
  import { DEFAULT_TENANT, router } from '../../router.svelte';
  import Correct from './Correct.svelte';
  import { type Costs, money, requestsOf, shareOf, type TenantCosts, usageRows } from './cost';

  interface Props {
    tenant: TenantCosts;
    costs: Costs;
    /** The address of the price list. */
    prices: string;
  }
  const { tenant, costs, prices }: Props = $props();

  const day = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short', timeZone: 'UTC' });
  const may = new May(() => ({ correct: { verb: 'tenant.change', scope: { cluster: true } } }));
</script>

{#if costs.currency}
  <section class="form">
    <div class="row">
      <h2>Bill</h2>
      {#if may.is('correct')}<button class="button small" type="button" onclick={() => router.change({ do: 'correct' })}>Add a correction…</button>{/if}
    </div>
    <Table>
      <table>
        <thead><tr><th>Item</th><th class="number">Quantity</th><th class="number">Price</th><th class="number">Cost</th><th>Share</th></tr></thead>
        <tbody>
          {#each tenant.lines as line, place (place)}
            <tr>
              <td class="data">
                <strong>{line.description || line.item}</strong>
                {#if line.category === 'correction'}<div><a href={router.to('audit', { tenant: DEFAULT_TENANT })}>added at revision {line.revision}</a></div>
                {:else if line.category !== 'usage'}<div class="muted">{line.category}</div>{/if}
              </td>
              <td class="number">{#if line.quantity}<a href="#usage" onclick={(event) => (event.preventDefault(), document.getElementById('usage')?.scrollIntoView())}>{line.quantity}</a> {line.unit}{/if}</td>
              <td class="number">{#if line.unit_price}<a href={prices}>{line.unit_price}</a>{/if}</td>
              <td class="number">{money(line.cost, costs.currency)}</td>
              <td>{#if Number(line.cost) > 0}<Gauge share={shareOf(line.cost, tenant.total)} />{Math.round(100 * shareOf(line.cost, tenant.total))} %{/if}</td>
            </tr>
          {/each}
          <tr><td><strong>Total</strong></td><td></td><td></td><td class="number"><strong>{money(tenant.total, costs.currency)}</strong></td><td></td></tr>
        </tbody>
      </table>
    </Table>
  </section>
{/if}

{#if tenant.usage}
  <section class="form" id="usage">
    <h2>Usage</h2>
    <Table>
      <table>
        <thead><tr><th>What</th><th class="number">Amount</th></tr></thead>
        <tbody>{#each usageRows(tenant.usage) as [what, amount] (what)}<tr><td>{what}</td><td class="number">{amount}</td></tr>{/each}</tbody>
      </table>
    </Table>
    {#if tenant.days.length > 0}
      <h3>By day</h3>
      <Table>
        <table>
          <thead><tr><th>Day (UTC)</th><th>Share of the requests</th>{#each usageRows(tenant.usage) as [what] (what)}<th class="number">{what}</th>{/each}</tr></thead>
          <tbody>
            {#each tenant.days as { start_unix_ms: start, usage } (start)}
              {const share = $derived(usage ? (usage.reads + usage.writes) / Math.max(requestsOf(tenant), 1) : 0)}
              <tr>
                <td>{day.format(start)}</td>
                <td><Gauge {share} />{Math.round(100 * share)} %</td>
                {#each usage ? usageRows(usage) : [] as [what, amount] (what)}<td class="number">{amount}</td>{/each}
              </tr>
            {/each}
          </tbody>
        </table>
      </Table>
    {/if}
  </section>
{/if}

{#if router.get('do') === 'correct'}
  <Correct month={costs.month} tenant={tenant.name} number={tenant.number} currency={costs.currency} onclose={() => router.change({ do: undefined })} />
{/if}
