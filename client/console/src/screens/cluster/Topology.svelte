<!--
  The regions with their members. If they fit into one row, arcs lead from the member of this page to the others, and end at their round
  trips. Otherwise they are a list with the same texts, which is also what screen readers get.
-->
<script lang="ts">
  import type { Cluster, Member } from '../../api/cluster';
  import { plural } from '../../parts/format';
  import State from '../../parts/State.svelte';
  import { lagOf, milliseconds, nameOf, regionsOf, roleOf, stateOf } from './member';
  import MemberSymbol from './MemberSymbol.svelte';

  const { cluster }: { cluster: Cluster } = $props();

  const COLUMN_PX_MIN = 150;
  const COLUMN_PX_MAX = 320;
  const ARCS_PX = 64;

  let availablePx = $state(0);
  const regions = $derived(regionsOf(cluster.members));
  const members = $derived(regions.flatMap((region) => region.members));
  const columnPx = $derived(Math.min(availablePx / members.length, COLUMN_PX_MAX));
  const isRow = $derived(members.length > 1 && columnPx >= COLUMN_PX_MIN);
  const origin = $derived(members.findIndex((one) => one.id === cluster.responder_id));

  /** Longer arcs are higher and steeper, so that none crosses another. */
  function arcTo(place: number): string {
    const [from, to] = [(origin + 0.5) * columnPx, (place + 0.5) * columnPx];
    const share = (Math.abs(place - origin) / Math.max(origin, members.length - 1 - origin)) ** 1.4;
    return `M${from} ${ARCS_PX}Q${(from + to) / 2} ${ARCS_PX - 2 * (ARCS_PX - 2) * share} ${to} ${ARCS_PX}`;
  }

  function summaryOf(all: Member[]): string {
    const learners = all.filter((one) => one.role === 'ROLE_LEARNER').length;
    const voters = all.length - learners;
    return [voters > 0 && plural(voters, 'voter'), learners > 0 && plural(learners, 'learner')].filter(Boolean).join(', ');
  }
</script>

<div bind:clientWidth={availablePx}>
  <div class={{ isRow }} style:max-width={isRow ? `${columnPx * members.length}px` : undefined}>
    {#if isRow}
      <svg class="arcs" height={ARCS_PX} aria-hidden="true">
        {#each members as one, place (one.id)}
          {#if origin >= 0 && place !== origin}<path class={{ isSilent: !one.answered }} d={arcTo(place)} />{/if}
        {/each}
      </svg>
    {/if}
    <ul class="regions" aria-label="Regions">
      {#each regions as region (region.name)}
        <li class={['region', { isSilent: region.members.every((one) => !one.answered) }]} style:--members={region.members.length}>
          <p class="title data"><span class="strong">{region.name || 'No region'}</span> <span class="muted">{summaryOf(region.members)}</span></p>
          <ul class="members">
            {#each region.members as one (one.id)}
              {const { tone, text } = $derived(stateOf(one))}
              {const isLeader = $derived(one.answered && one.id === cluster.leader_id)}
              <li class="member">
                <MemberSymbol member={one} {isLeader} />
                <div class="texts">
                  <p class="data"><span class="strong">{nameOf(one)}</span> <span class={['tag', { isLeader }]}>{roleOf(one)}</span></p>
                  <p><State {tone}>{text}</State>{#if one.answered}<span class="muted">, {lagOf(one)}</span>{/if}</p>
                </div>
                <p class={['trip', { isSilent: !one.answered }]}>
                  {#if one.id === cluster.responder_id}this member
                  {:else if one.answered && one.round_trip_ms !== undefined}{milliseconds(one.round_trip_ms)} <span class="muted">round trip</span>
                  {:else}not reached{/if}
                </p>
              </li>
            {/each}
          </ul>
        </li>
      {/each}
    </ul>
  </div>
</div>

<style>
  .regions {
    display: grid;
    gap: 12px;
  }

  .region {
    display: flex;
    flex-direction: column;
    gap: 8px;
    min-width: 0;
    padding: 12px;
    border: 1px solid var(--line);
    border-radius: 10px;
    background: var(--page);
  }

  .region.isSilent {
    border: 1px dashed var(--bad);
  }

  .title .muted {
    margin-left: 4px;
  }

  .members {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(min(300px, 100%), 1fr));
    gap: 12px 32px;
  }

  .member {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 10px;
    min-width: 0;
  }

  .texts {
    flex: 1 1 96px;
    min-width: 0;
  }

  .tag.isLeader {
    border-color: transparent;
    background: var(--link);
    color: var(--on-link);
    font-weight: 600;
  }

  .trip {
    padding: 0 8px;
    border: 1px solid var(--control);
    border-radius: 11px;
    background: var(--panel);
    font-size: 12px;
    font-variant-numeric: tabular-nums;
    white-space: nowrap;
  }

  .trip.isSilent {
    border-color: var(--bad);
    color: var(--bad);
  }

  .arcs {
    display: block;
    width: 100%;
    margin-bottom: 10px;
    overflow: visible;
  }

  path {
    fill: none;
    stroke: var(--link);
    stroke-width: 1.5;
  }

  path.isSilent {
    stroke: var(--bad);
    stroke-dasharray: 4 5;
  }

  /* All members have columns of the same width, in whose middle the arcs end. Margins inside of them separate the regions. */
  .isRow {
    .regions {
      grid-auto-columns: minmax(0, 1fr);
      grid-auto-flow: column;
      gap: 0;
    }

    .region {
      flex-direction: column-reverse;
      justify-content: space-between;
      grid-column: span var(--members);
      gap: 16px;
      padding: 0;
    }

    .region + .region {
      margin-left: 12px;
    }

    .region + .region .members {
      margin-left: -12px;
    }

    .title {
      padding: 8px 12px;
      border-top: 1px solid var(--line);
      text-align: center;
    }

    .members {
      grid-template-columns: repeat(var(--members), minmax(0, 1fr));
      gap: 0;
    }

    .member {
      flex-flow: column;
      padding: 0 16px;
      text-align: center;
    }

    .texts {
      flex: none;
      max-width: 100%;
    }

    .trip {
      order: -1;
      margin: -11px 0 4px;
    }
  }
</style>
