<!-- The cluster at a glance: its verdict, its regions and members, and its last minutes. -->
<script lang="ts">
  import { type Member, readCluster } from '../../api/cluster';
  import { probe } from '../../api/probe.svelte';
  import { repeat, Resource } from '../../api/resource.svelte';
  import { command } from '../../parts/command';
  import { count, time } from '../../parts/format';
  import ProblemNote from '../../parts/ProblemNote.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import Charts from './Charts.svelte';
  import Members from './Members.svelte';
  import Topology from './Topology.svelte';
  import Verdict from './Verdict.svelte';

  /** Followers fail, and all figures change, without an event. */
  const POLL_MS = 2_000;

  const cluster = new Resource(() => (signal) => readCluster(signal, { withActivity: true }), ['cluster']);
  // Temporary problems are retried anyway, and each denial would be a record in the audit trail.
  repeat(cluster, POLL_MS, () => !cluster.problem);
  const isSilent = $derived(!!cluster.problem || probe.silentSince > 0);

  /** The other members, as links. */
  const addresses = (members: Member[]) =>
    [...new Set(members.flatMap((one) => one.client_urls))].filter((url) => /^https?:\/\//.test(url) && new URL(url).origin !== location.origin);
</script>

<Screen title="Cluster" command={command('status')}>
  <!-- `Loaded` would add a second warning above older data. -->
  {#if cluster.data}
    {const data = $derived(cluster.data)}
    <div class="stack">
      {#if isSilent}
        <section class="answer">
          <State tone="warning"><strong>This member does not answer</strong></State>
          {#if cluster.problem?.status}<p class="data">{cluster.problem.message}</p>{/if}
          <p class="row">
            What follows is from {time(cluster.receivedAt)} and may be outdated. Other members can know more:
            {#each addresses(data.members) as address (address)}<a class="data" href="{address}/ui/#/cluster">{address}</a>{:else}there are none.{/each}
          </p>
        </section>
      {:else if data.verdict}
        <Verdict verdict={data.verdict} />
      {/if}

      <section class={['part', { isOutdated: isSilent }]} aria-label="Regions and members">
        <Topology cluster={data} />
        {#if data.members.length === 1}
          <p class="muted">
            Production needs three members or more. <code>meridian dev --nodes 3</code> starts a local cluster;
            <code>meridian member add</code> adds members to this one.
          </p>
        {/if}
      </section>

      {#if data.activity}
        <section class={['part', { isOutdated: isSilent }]}>
          <h2>Last minutes</h2>
          {#if data.members.some((one) => !one.answered)}<p class="muted">Writes through members that do not answer are missing.</p>{/if}
          <Charts activity={data.activity} />
        </section>
      {/if}

      <section class={['part', { isOutdated: isSilent }]}>
        <h2>Members</h2>
        <Members members={data.members} />
        <dl class="facts">
          <div><dt>Term</dt><dd>{count(data.term)}</dd></div>
          <div><dt>Epoch</dt><dd>{count(data.epoch)}</dd></div>
          <div><dt>Cluster</dt><dd class="mono">{data.cluster_id}</dd></div>
          <div><dt>Alarms</dt><dd class="data">{data.alarms.join(', ') || 'none'}</dd></div>
        </dl>
      </section>
    </div>
  {:else if cluster.problem}<ProblemNote problem={cluster.problem} />
  {:else}<p class="loading muted">Loading…</p>{/if}
</Screen>

<style>
  .part {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: 12px;
  }

  .isOutdated {
    filter: grayscale(1);
  }
</style>
