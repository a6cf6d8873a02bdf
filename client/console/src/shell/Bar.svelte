<!-- A bar above all screens with the problems of the cluster or of the connection to it. -->
<script lang="ts">
  import { readBlocker, readCluster } from '../api/cluster';
  import { connection } from '../api/connection.svelte';
  import { readHalts } from '../api/halt';
  import { below, May } from '../api/may.svelte';
  import { probe } from '../api/probe.svelte';
  import { repeat, Resource } from '../api/resource.svelte';
  import { clock } from '../parts/clock.svelte';
  import { duration, personOf, sentence, time } from '../parts/format';
  import State from '../parts/State.svelte';
  import { router } from '../router.svelte';

  /** Short interruptions are normal, for example while a member restarts. */
  const GRACE_MS = 1_500;
  const POLL_MS = 1_000;

  const may = new May(() => ({ cluster: { verb: 'cluster.read', scope: { cluster: true } }, halts: below('read_meta') }));
  const asksCluster = $derived(may.isWorthAsking('cluster'));
  const asksHalts = $derived(may.isWorthAsking('halts'));
  const cluster = new Resource(() => (asksCluster ? readCluster : undefined), ['cluster']);
  const verdict = $derived(cluster.data?.verdict);
  /** For users who may not read the verdict. */
  const asksBlocker = $derived(may.isKnown && !asksCluster);
  const blocker = new Resource(() => (asksBlocker ? readBlocker : undefined), ['cluster']);
  const isWritable = $derived(verdict?.health !== 'CLUSTER_HEALTH_NO_WRITES');
  /** These screens begin with the verdict. */
  const isVerdictShown = $derived(router.screen === 'home' || router.screen === 'cluster');
  const halts = new Resource(() => (asksHalts ? readHalts : undefined), ['changes', 'cluster']);
  const halt = $derived(halts.data?.cluster ?? halts.data?.tenant ?? undefined);
  let isLost = $state(false);

  $effect(() => {
    isLost = false;
    if (connection.lostAt === 0) return;
    const timer = setTimeout(() => (isLost = true), GRACE_MS);
    return () => clearTimeout(timer);
  });

  // A member without a leader ends the stream of events, although it still answers. Its verdict then explains the interruption.
  repeat(cluster, POLL_MS, () => !cluster.problem && (!isWritable || connection.lostAt > 0));
  repeat(blocker, POLL_MS, () => blocker.data !== undefined || connection.lostAt > 0);
  // Home also shows tasks, and its verdict does not say how old they are.
  const isExplained = $derived(!isWritable && !cluster.problem && router.screen !== 'home');
  /** That screen says itself that the member does not answer, and since when. */
  const isSilenceShown = $derived(router.screen === 'cluster' && (probe.silentSince > 0 || !!cluster.problem?.isTemporary));
  probe.start();
</script>

<div role="status">
  {#if blocker.data && probe.silentSince === 0}
    <p>
      <State tone="bad">No writes</State>
      <span class="data">{sentence(blocker.data)} {isLost ? `What you see is from ${time(connection.lostAt)}.` : ''}</span>
    </p>
  {:else if isLost && !isExplained && !isSilenceShown}
    <p>
      <State tone="warning">Connection lost</State>
      <span>
        since {time(connection.lostAt)}. What you see may be outdated; it is {duration(Math.max((clock.now - connection.lostAt) / 1000, 1))} old.
        The page connects again by itself.
      </span>
    </p>
  {:else if probe.silentSince > 0 && connection.lostAt === 0 && !isSilenceShown}
    <p>
      <State tone="warning">No answer</State>
      <span>This member has not answered since {time(probe.silentSince)}. What you see may be outdated.</span>
    </p>
  {:else if verdict && !isWritable && !isVerdictShown}
    <p>
      <State tone="bad">No writes</State>
      <span class="data">{sentence(verdict.cause)} {isLost ? `What you see is from ${time(connection.lostAt)}.` : ''} <a href={router.to('cluster')}>What to do</a></span>
    </p>
  {:else if cluster.data?.muted}
    <p>
      <State tone="warning">Muted</State>
      <span>This cluster was restored and waits for its activation.</span>
    </p>
  {:else if halt}
    <p>
      <State tone="warning">Automation is halted</State>
      <span class="data">since {time(halt.since_unix_ms)} by <bdi>{personOf(halt.author)}</bdi>{halt.reason ? `: ${halt.reason}` : ''}. <a href={router.to('incidents')}>Resume</a></span>
    </p>
  {/if}
</div>

<style>
  p {
    display: flex;
    flex-wrap: wrap;
    gap: 0 8px;
    padding: 8px var(--gutter);
    border-bottom: 1px solid var(--line);
    background: color-mix(in srgb, var(--warning) 8%, var(--panel));
  }

  p :global(.bad),
  p :global(.warning) {
    font-weight: 600;
  }
</style>
