<!-- The versions and deletions of a key, and the difference between two of them. -->
<script lang="ts">
  import { fromBase64, toBase64 } from '../../api/bytes';
  import { compareKey, type KeyVersion, readHistory } from '../../api/keys';
  import { May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import Copy from '../../parts/Copy.svelte';
  import { count, personOf } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import Paging from '../../parts/Paging.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { keyAddress, kvCommand } from './address';
  import KeyDifferences from './KeyDifferences.svelte';
  import { excerpt } from './text';

  const { name }: { name: string } = $props();

  const PAGE = 20;

  const before = $derived(Number(router.get('after')) || 0);
  const history = new Resource(() => {
    const start = before;
    return (signal) => readHistory(name, start, PAGE, signal);
  }, ['keys']);
  const may = new May(() => ({ write: { verb: 'write', scope: { key: toBase64(name) } } }));

  /** The oldest version can be older than the compaction. Then it can only be read at the revision of the compaction. */
  const readableAt = (version: KeyVersion) => Math.max(version.revision, history.data?.compacted_revision ?? 0);

  // By default, the last change on this page is shown.
  const points = $derived(history.data?.versions.map(readableAt) ?? []);
  const to = $derived(Number(router.get('to')) || (points[0] ?? 0));
  const from = $derived(Number(router.get('from')) || (points.find((point) => point < to) ?? 0));
  const difference = new Resource(() => {
    const [first, second] = [from, to];
    return first > 0 ? (signal) => compareKey(name, first, second, signal) : undefined;
  });
  const diffCommand = $derived(kvCommand('diff', name, '--from', String(from), '--to', String(to)));
</script>

<Loaded of={history}>
  {#snippet children({ versions, next, compacted_revision: compacted, authors_hidden: areAuthorsHidden })}
    {#if from > 0}
      <div class="difference-card card">
        <h3>Revision {count(from)} to {count(to)}</h3>
        <Loaded of={difference}>
          {#snippet children(found)}
            {#if found.length > 0}<KeyDifferences of={found} />{:else}<p class="muted">No difference</p>{/if}
          {/snippet}
        </Loaded>
        {#if diffCommand}
          <div class="command muted"><code class="data" data-command={diffCommand}>{diffCommand}</code><Copy text={diffCommand} what="command" /></div>
        {/if}
      </div>
    {/if}

    <div>
      {#if versions.length > 1}<p class="muted">Choose two versions to compare them.</p>{/if}
      <ol aria-label="Versions">
        {#each versions as version, place (version.revision)}
          {const point = $derived(readableAt(version))}
          {const isCurrent = $derived(before === 0 && place === 0)}
          <li>
            <span class="points">
              <input
                type="radio"
                name="from"
                title="Compare from here"
                aria-label="Compare from revision {version.revision}"
                checked={point === from}
                disabled={point >= to}
                onchange={() => router.change({ from: String(point), to: String(to) })}
              />
              <input
                type="radio"
                name="to"
                title="Compare to here"
                aria-label="Compare to revision {version.revision}"
                checked={point === to}
                onchange={() => router.change({ from: from > 0 && from < point ? String(from) : undefined, to: String(point) })}
              />
            </span>
            <div class="version">
              <p>
                {#if version.deleted}
                  <span class="strong">Revision {count(version.revision)}</span> <span class="tag">deleted</span>
                {:else}
                  <a class="strong" href={keyAddress(name, isCurrent ? {} : { at: String(point) })}>Revision {count(version.revision)}</a>
                  {#if isCurrent}<span class="tag">current</span>{:else if version.version === 1}<span class="tag">created</span>{/if}
                {/if}
                <span class="muted data">
                  {#if version.written_unix_ms > 0}<When unixMs={version.written_unix_ms} />{/if}
                  {#if version.author}by <bdi>{personOf(version.author_name || version.author)}</bdi>{/if}
                  {#if version.lease}with lease <span class="mono">{version.lease}</span>{/if}
                </span>
              </p>
              {#if !version.deleted}<code class="data excerpt">{excerpt(fromBase64(version.value))}</code>{/if}
            </div>
            {#if !isCurrent && !version.deleted && may.is('write')}
              <button class="button small" type="button" aria-label="Restore revision {version.revision}…" onclick={() => router.change({ do: 'restore', back: String(point) })}>Restore…</button>
            {/if}
          </li>
        {/each}
      </ol>
      <Paging next={next > 0 ? String(next) : ''} />
    </div>

    {#if versions.length === 0}<p class="muted">No version of this key is known. Check its complete name.</p>{/if}
    {#if next === 0 && compacted > 0}
      <p class="muted">The history is compacted up to revision {count(compacted)}: versions that were replaced or deleted by then are gone.</p>
    {/if}
    {#if areAuthorsHidden && versions.length > 0}<p class="muted">Authors are shown to users with the permission read_meta.</p>{/if}
  {/snippet}
</Loaded>

<style>
  .difference-card {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: 8px;
    padding: 12px 16px 8px;
  }

  .command {
    display: flex;
    align-items: center;
    gap: 4px;
  }

  li {
    display: flex;
    align-items: start;
    gap: 12px;
    padding: 8px 0;
    border-bottom: 1px solid var(--line);
  }

  .points {
    display: flex;
    gap: 4px;
  }

  .version {
    flex: 1;
    min-width: 0;
  }

  .excerpt {
    display: block;
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
</style>
