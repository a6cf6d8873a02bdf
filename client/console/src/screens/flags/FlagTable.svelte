<!-- For each flag and environment: its switch, and what users get. That text opens the flag there, with the field for its share of the users. -->
<script lang="ts">
  import type { Resource } from '../../api/resource.svelte';
  import { clock } from '../../parts/clock.svelte';
  import Empty from '../../parts/Empty.svelte';
  import { date, plural } from '../../parts/format';
  import More from '../../parts/More.svelte';
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { type Flag, isDisabled, isExpired, isPublic, type LastUse, UNUSED, UNUSED_MS, USAGE_ENVIRONMENTS_MAX } from './flag';
  import { type FlagState, hasState, isOn, stateText, toneOf } from './state';
  import Switch from './Switch.svelte';
  import Toggle from './Toggle.svelte';
  import TurnOn from './TurnOn.svelte';

  interface Props {
    states: readonly FlagState[];
    /** The environments, in this order. The defaults have an empty name. */
    columns: readonly string[];
    /** By application. */
    usage: Resource<Map<string, LastUse>>;
    /** Whether the user sees all environments. Otherwise a flag can be in use in another one. */
    seesAll: boolean;
    /** Whether the flags are those of several applications. */
    hasApplications: boolean;
  }
  const { states, columns, usage, seesAll, hasApplications }: Props = $props();

  interface Row {
    application: string;
    name: string;
    /** Its definition in the first environment that has it. */
    any: Flag;
    cells: Map<string, FlagState>;
  }
  const keyOf = ({ application, name }: Pick<Row, 'application' | 'name'>) => `${application}/${name}`;
  const rows = $derived.by(() => {
    const found = new Map<string, Row>();
    for (const one of states) {
      const row = found.get(keyOf(one)) ?? { application: one.application, name: one.name, any: one.flag, cells: new Map() };
      row.cells.set(one.environment, one);
      found.set(keyOf(one), row);
    }
    return [...found].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, row]) => row);
  });

  let shown = $state(100);
  const hasUsage = $derived(!!usage.data?.size);
  const isCertain = $derived(seesAll && hasUsage && [...(usage.data?.values() ?? [])].every((one) => one.isCertain));
  const isUnused = ({ application, name }: Row) => isCertain && clock.now - (usage.data?.get(application)?.last.get(name) ?? 0) > UNUSED_MS;

  const filter = $derived(router.get('find').trim().toLowerCase());
  const wanted = $derived(router.get('state'));
  const found = $derived(
    rows.filter((row) => {
      if (!`${hasApplications ? keyOf(row) : row.name} ${row.any.owner ?? ''}`.toLowerCase().includes(filter)) return false;
      if (wanted === UNUSED) return isUnused(row);
      return !wanted || [...row.cells.values()].some((one) => hasState(one, wanted));
    }),
  );
  const address = ({ application, name }: Pick<Row, 'application' | 'name'>, environment: string, action?: string) => router.to('flags', { app: application, flag: name, env: environment, do: action });

  /** The flag whose switch was pressed. The list stays behind its dialog. */
  const action = $derived(router.get('do'));
  const switched = $derived(/^(turn-on|on|off)$/.test(action) ? states.find((one) => keyOf(one) === router.get('of') && one.environment === router.get('at')) : undefined);
  const onclose = () => router.change({ do: undefined, of: undefined, at: undefined });

  function press(one: FlagState): void {
    // Such a flag serves `true` while it is disabled, so only another variant for that case turns it off.
    if (isOn(one) && isDisabled(one.flag)) router.open(address(one, one.environment, 'details'));
    else router.change({ do: isOn(one) ? 'off' : 'turn-on', of: keyOf(one), at: one.environment });
  }
</script>

{#if wanted === UNUSED && !usage.isLoading && !isCertain}
  <p class="muted">
    Which flags are unused is not known yet. This needs evaluations of 30 days from all environments (at most {USAGE_ENVIRONMENTS_MAX - 1}), the
    permission to see them, and no service that requests all flags at once.
  </p>
{:else if found.length === 0}
  <Empty title={rows.length > 0 ? 'No flag matches' : 'No flag in these environments'} />
{:else}
  <Table pinned>
    <table style:min-width="{200 + 132 * (columns.length + 1)}px">
      <thead>
        <tr>
          <th>Flag</th>
          {#each columns as name (name)}<th class={['data', { chosen: name === router.environment }]}>{name || 'defaults'}</th>{/each}
          <th class="use">Recent use</th>
        </tr>
      </thead>
      <tbody>
        {#each found.slice(0, shown) as row (keyOf(row))}
          {const { application, name, any } = $derived(row)}
          {const use = $derived(usage.data?.get(application))}
          {const last = $derived(use?.last.get(name))}
          <tr>
            <td class="data">
              {#if hasApplications}<a class="muted" href={router.to('flags', { app: application })}>{application}</a><span class="muted slash">/</span>{/if}<a class="strong" href={address(row, router.environment)}>{name}</a>
              {#if [...row.cells.values()].some(({ flag }) => isPublic(flag))}<span class="tag" title="Web pages get its results">public</span>{/if}
              {#if any.description || any.owner}<div class="muted data">{[any.description, any.owner && `owner: ${any.owner}`].filter(Boolean).join(', ')}</div>{/if}
              {#if isExpired(any)}<div><State tone="warning">expired {any.expires}</State></div>{/if}
            </td>
            {#each columns as environment (environment)}
              {const here = $derived(row.cells.get(environment))}
              <td class={['data', { minor: environment !== router.environment && columns.includes(router.environment) }]}>
                {#if here}
                  <div class="cell">
                    <Toggle
                      label="{keyOf(row)} in {environment || 'the defaults'}"
                      isOn={isOn(here)}
                      canPress={isOn(here) && !isDisabled(here.flag) ? here.mayDisable : here.mayChange}
                      onpress={() => press(here)}
                    />
                    <a class={toneOf(here)} href={address(row, environment, here.mayChange && !isDisabled(here.flag) ? 'rollout' : undefined)}>{stateText(here)}</a>
                  </div>
                {:else}<a class="muted" href={address(row, environment)}>not defined</a>{/if}
              </td>
            {/each}
            <td>
              {#if last}
                <When unixMs={last} />
                {#if use?.counts.get(name)}<div class="muted">{plural(use.counts.get(name) ?? 0, 'evaluation')}</div>{/if}
              {:else if use?.isComplete}<span class="muted">none</span>{#if use.sinceMs > 0}<div class="muted">since {date(use.sinceMs)}</div>{/if}
              {:else if !usage.isLoading}<span class="muted">not known</span>{/if}
            </td>
          </tr>
        {/each}
      </tbody>
    </table>
  </Table>
  <More bind:shown all={found.length} of="flags" />
{/if}

{#if switched}
  {#key `${action} ${keyOf(switched)} ${switched.environment}`}
    {#if action === 'turn-on'}<TurnOn of={switched} {onclose} />
    {:else}<Switch of={switched} enables={action === 'on'} everywhere={false} {onclose} />{/if}
  {/key}
{/if}

<style>
  /* Columns of equal width: the browser need not compare thousands of cells whenever more rows appear. */
  table {
    table-layout: fixed;
  }

  th:first-child {
    width: 20%;
  }

  th.use {
    width: 132px;
  }

  /* Long names often differ at their end. */
  th {
    overflow-wrap: anywhere;
    white-space: normal;
    vertical-align: bottom;
  }

  th.chosen {
    color: var(--text);
    font-weight: 600;
  }

  td {
    padding: 10px 8px 10px 0;
  }

  .slash {
    margin-inline: 2px;
  }

  .cell {
    display: flex;
    align-items: start;
    gap: 8px;
  }

  .cell a {
    min-width: 0;
    padding-block: 0;
    color: var(--text);
  }

  .cell .neutral {
    color: var(--muted);
  }

  .cell .warning {
    color: var(--warning);
    font-weight: 600;
  }

  /* A card with all environments would fill a phone. */
  @media (width < 640px) {
    table tbody td.minor {
      display: none;
    }
  }
</style>
