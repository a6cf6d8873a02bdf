<!-- Changes of keys as they happen. -->
<script lang="ts">
  import { fromBase64, readable, toParameter } from '../../api/bytes';
  import { connection } from '../../api/connection.svelte';
  import { May } from '../../api/may.svelte';
  import type { KeyChange } from '../../hub/protocol';
  import { clock } from '../../parts/clock.svelte';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import { ago, count, plural, size } from '../../parts/format';
  import Screen from '../../parts/Screen.svelte';
  import { shortcuts } from '../../parts/shortcuts.svelte';
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import { router } from '../../router.svelte';

  /** Older changes leave the list, except those that match the filter. */
  const KEPT = 500;
  const MATCHING_MAX = 2 * KEPT;
  const SHOWN = 100;
  /** The seconds in the diagram. */
  const SECONDS = 60;
  /** Screen readers speak the summary at most this often. */
  const SUMMARY_MS = 5_000;

  interface Change extends KeyChange {
    name: string;
  }

  let changes = $state.raw<Change[]>([]);
  /** Whether all changes arrive from now on. */
  let isFollowing = $state(false);
  let isPaused = $state(false);
  /** Changes since the list was paused. */
  let waiting = $state.raw<Change[]>([]);
  let missed = $state(0);
  let rates = $state.raw<number[]>(Array(SECONDS).fill(0));
  let summary = $state('');
  let second = 0;
  let unspoken = 0;

  const may = new May(() => ({ watch: { verb: 'watch', scope: { prefix: '' }, somewhere: true } }));
  const tenant = $derived(router.tenant);
  const filter = $derived(router.get('filter'));
  const matching = $derived(changes.filter((change) => change.name.includes(filter)).slice(0, SHOWN));
  const peak = $derived(Math.max(...rates, 1));

  $effect(() => {
    void tenant;
    const unfollow = connection.followKeys({ changed: receive, following: () => (isFollowing = true) });
    return () => {
      unfollow();
      isFollowing = false;
      changes = [];
      waiting = [];
    };
  });

  $effect(() => {
    const rate = setInterval(() => {
      rates = [...rates.slice(1), second];
      second = 0;
    }, 1000);
    const speech = setInterval(() => {
      if (unspoken > 0) summary = plural(unspoken, 'change');
      unspoken = 0;
    }, SUMMARY_MS);
    return () => {
      clearInterval(rate);
      clearInterval(speech);
    };
  });

  function receive(received: KeyChange[], left: number): void {
    const named = received.map((change) => ({ ...change, name: readable(fromBase64(change.key)) })).reverse();
    second += received.length + left;
    unspoken += received.length + left;
    missed += left;
    if (isPaused) waiting = newest([...named, ...waiting]);
    else changes = newest([...named, ...changes]);
  }

  const newest = (all: Change[]) =>
    all.filter((change, place) => place < KEPT || (filter !== '' && change.name.includes(filter))).slice(0, MATCHING_MAX);

  function pause(): void {
    isPaused = !isPaused;
    if (isPaused) return;
    changes = newest([...waiting, ...changes]);
    waiting = [];
  }

  function press(event: KeyboardEvent): void {
    if (shortcuts.letter(event) !== ' ' || event.target instanceof HTMLButtonElement) return;
    event.preventDefault();
    pause();
  }

  const clockTime = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });
</script>

<svelte:window onkeydown={press} />

<Screen title="Live changes" command={filter ? command('watch', '--prefix', filter) : command('watch', '', '--from-key')}>
  {#snippet actions()}
    <button class="button" type="button" aria-pressed={isPaused} onclick={pause}>
      {isPaused ? `Continue${waiting.length > 0 ? ` (${waiting.length} new)` : ''}` : 'Pause'}
    </button>
  {/snippet}
  {#snippet tools()}
    <div class="row">
      <Filter name="filter" label="Show only keys that contain" placeholder="Show only keys that contain…" />
      {#if may.isKnown && !may.is('watch')}
        <State tone="warning">you may not watch any key</State>
      {:else if !isFollowing}
        <State tone="neutral">connecting…</State>
      {:else if connection.isConnected}
        <State tone="good">connected{changes[0] ? `, last change ${ago(changes[0].unixMs, clock.now)}` : ''}</State>
      {:else}
        <State tone="warning">not connected; continues where it stopped</State>
      {/if}
    </div>
  {/snippet}

  <p class="unseen" role="status">{summary}</p>
  <figure>
    <svg viewBox="0 0 {SECONDS * 4} 32" preserveAspectRatio="none" role="img" aria-label="Changes per second in the last minute">
      {#each rates as rate, place (place)}
        <rect x={place * 4} width="3" y={32 - Math.max((rate / peak) * 32, rate > 0 ? 1 : 0.5)} height="32" class={{ none: rate === 0 }} />
      {/each}
    </svg>
    <figcaption class="muted">{count(rates.at(-1) ?? 0)} per second, at most {count(Math.max(...rates))} in the last minute</figcaption>
  </figure>

  {#if matching.length > 0}
    <Table>
      <table>
        <thead>
          <tr><th>Time</th><th>Change</th><th class="wide">Key</th><th class="number">Size</th><th class="number">Revision</th></tr>
        </thead>
        <tbody>
          {#each matching as change (`${change.revision} ${change.key}`)}
            <tr>
              <td class="number">{clockTime.format(change.unixMs)}</td>
              <td>{change.deleted ? '− deleted' : change.version === 1 ? '+ created' : '~ changed'}</td>
              <td class="mono data"><a href={router.to('keys', { key: toParameter(fromBase64(change.key)) })}>{change.name}</a></td>
              <td class="number">{change.deleted ? '' : size(change.valueBytes)}</td>
              <td class="number">{count(change.revision)}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </Table>
    {#if missed > 0}<p class="muted">{plural(missed, 'change')} came too fast to be shown.</p>{/if}
  {:else}
    <Empty of="change" all={{ verb: 'watch', scope: { prefix: '' } }} title={filter ? `No change of a key with “${filter}” yet` : 'Nothing has changed since you opened this screen'} command={command('kv', 'put', 'greeting', 'hello')}>
      <p>Changes of keys appear here as soon as they are committed.</p>
    </Empty>
  {/if}
</Screen>

<style>
  figure {
    margin-bottom: 16px;
  }

  svg {
    display: block;
    width: 100%;
    height: 40px;
  }

  rect {
    fill: var(--link);
  }

  rect.none {
    fill: var(--line);
  }

  figcaption {
    margin-top: 4px;
    font-size: 12px;
  }

  .wide {
    width: 100%;
  }

  td:not(.data) {
    white-space: nowrap;
  }
</style>
