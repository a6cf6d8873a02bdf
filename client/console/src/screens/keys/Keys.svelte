<!-- The keys of etcd clients as a tree. -->
<script lang="ts">
  import { untrack } from 'svelte';

  import { fromParameter, fromText, readable, toBase64, toParameter, toText } from '../../api/bytes';
  import { connection } from '../../api/connection.svelte';
  import { May } from '../../api/may.svelte';
  import { command, program } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import { count, plural, size } from '../../parts/format';
  import Icon from '../../parts/Icon.svelte';
  import ProblemNote from '../../parts/ProblemNote.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import VirtualList from '../../parts/VirtualList.svelte';
  import { router } from '../../router.svelte';
  import { keyAddress, keyCommand, kvCommand } from './address';
  import KeyDetails from './KeyDetails.svelte';
  import { Level } from './level.svelte';
  import NewKey from './NewKey.svelte';
  import OtherTenants from './OtherTenants.svelte';
  import Restore from './Restore.svelte';

  const prefix = $derived(fromParameter(router.get('prefix')));
  const text = $derived(router.get('search').trim());
  const chosen = $derived(router.get('key') ? fromParameter(router.get('key')) : undefined);
  const may = new May(() => ({ write: { verb: 'write', scope: { prefix: toBase64(prefix) }, somewhere: true } }));

  let level = $state.raw<Level>();
  /** A folder was opened in the list, so its own list continues with the keyboard. */
  let takesFocus = $state(false);

  $effect(() => {
    const [shown, wanted] = [prefix, text];
    const opened = untrack(() => new Level(shown, wanted));
    level = opened;
    return () => opened.close();
  });

  let rights = connection.changes(['rights']);
  $effect(() => {
    const changes = connection.changes(['rights']);
    if (changes === rights) return;
    rights = changes;
    untrack(() => void level?.recheck());
  });

  // Most stores have names that begin with `/`: the first level would contain only this folder.
  $effect(() => {
    if (!level || level.isLoading || prefix !== '' || text || level.count !== 1) return;
    const only = level.row(0);
    if (only && only.keys > 0) router.change({ prefix: toParameter(only.name) });
  });

  /** The folders above the shown level. */
  const crumbs = $derived.by(() => {
    const ends = [...prefix.matchAll(/\//g)].map((match) => match.index + 1).filter((end) => end > 1 || prefix === '/');
    return ends.map((end, place) => ({
      name: readable(prefix.slice(ends[place - 1] ?? 0, end)),
      prefix: prefix.slice(0, end),
    }));
  });
  const shownCommand = $derived.by(() => {
    if (chosen !== undefined) return keyCommand(chosen);
    const words = text.split(/\s+/).filter(Boolean);
    if (words.length > 0) return [command('kv', 'get', '', '--from-key', '--keys-only'), ...words.map((word) => program('grep', '-i', '-e', word))].join(' | ');
    return prefix === '' ? command('kv', 'get', '', '--from-key', '--keys-only') : kvCommand('get', prefix, '--prefix', '--keys-only');
  });

  function open(index: number): void {
    const entry = level?.row(index);
    if (!entry) return;
    takesFocus = entry.keys > 0;
    router.open(entry.keys > 0 ? router.to('keys', { prefix: toParameter(entry.name) }) : keyAddress(entry.name));
  }

  /** The result of the last restore. It is shown while the user stays with that key or folder. */
  let restored = $state.raw<{ text: string; tone: 'good' | 'warning'; place: string }>();
  const place = $derived(JSON.stringify([prefix, chosen]));

  function finishRestore(result: string, tone: 'good' | 'warning'): void {
    router.change({ do: undefined, back: undefined, at: undefined, from: undefined, to: undefined });
    restored = { text: result, tone, place };
  }
  const cancelRestore = () => router.change({ do: undefined, back: undefined });
</script>

<Screen title="Keys" command={shownCommand} fills>
  {#snippet actions()}
    {#if may.is('write')}
      <button class="button" type="button" onclick={() => router.change({ do: 'restore-folder' })}>Restore folder…</button>
      <button class="button primary" type="button" onclick={() => router.change({ do: 'new' })}><Icon name="plus" />New key</button>
    {/if}
  {/snippet}
  {#snippet tools()}
    <div class="row">
      <nav aria-label="Folders" class="mono">
        <a href={router.to('keys')}>all keys</a>
        {#each crumbs as crumb (crumb.prefix)}
          <Icon name="chevron" /><a class="data" href={router.to('keys', { prefix: toParameter(crumb.prefix) })}>{crumb.name}</a>
        {/each}
      </nav>
      <Filter name="search" label="Find in names" others={{ key: undefined }} />
    </div>
  {/snippet}

  <div role="status">
    {#if restored?.place === place}<p class="note data"><State tone={restored.tone}>{restored.text}</State></p>{/if}
  </div>
  <div class={['parts', { hasChosen: chosen !== undefined }]}>
    <div class="list">
      {#if level?.problem}<ProblemNote problem={level.problem} />{/if}
      {#if text && level && !level.isLoading && level.find(fromText(text)) < 0}
        <p class="note deleted muted">Deleted keys are not listed. <a class="data" href={keyAddress(fromText(text), { view: 'history' })}>History of the key “{text}”</a></p>
      {/if}
      {#if level && level.count > 0}
        <VirtualList
          label={text ? `Keys that contain ${text}` : `Keys in ${readable(prefix) || 'the store'}`}
          count={level.count}
          chosen={chosen === undefined ? -1 : level.find(chosen)}
          onopen={open}
          onview={(last) => level?.show(last)}
          {takesFocus}
        >
          {#snippet row(index)}
            {const entry = $derived(level?.row(index))}
            {#if entry}
              <Icon name={entry.keys > 0 ? 'folder' : 'keys'} />
              <span class="mono name">{readable(text ? entry.name : entry.name.slice(prefix.length)) || '(empty)'}</span>
              {#if entry.keys > 0}<span class="muted number">{plural(entry.keys, 'key')}</span>
              {:else}
                <span class="muted number size">{entry.valueBytes === undefined ? 'hidden' : size(entry.valueBytes)}</span>
                <span class="muted number revision" title="The revision of the last change">revision {count(entry.revision)}</span>
              {/if}
            {:else}<span class="muted">Loading…</span>{/if}
          {/snippet}
        </VirtualList>
      {:else if !level || level.isLoading}
        <p class="loading muted">Loading…</p>
      {:else if !level.problem}
        {#if text}
          <Empty title="No name contains “{text}”">
            <p>Values are not searched. Configuration has a screen of its own: <a href={router.to('documents')}>Documents</a></p>
          </Empty>
        {:else}
          <Empty of="key" all={{ verb: 'list', scope: { prefix: '' } }} title="No keys yet" command={command('kv', 'put', 'greeting', 'hello')}>
            <OtherTenants />
            <p>Keys are for etcd's clients and for data of your own. Configuration has a screen of its own: <a href={router.to('documents')}>Documents</a></p>
          </Empty>
        {/if}
      {/if}
    </div>
    {#if chosen !== undefined}
      {#key chosen}<KeyDetails name={chosen} />{/key}
    {/if}
  </div>
</Screen>

{#if router.get('do') === 'new'}<NewKey prefix={toText(prefix) ?? ''} onclose={() => router.change({ do: undefined })} />{/if}
{#if router.get('do') === 'restore-folder'}
  <Restore name={prefix} isPrefix ondone={finishRestore} onclose={cancelRestore} />
{:else if router.get('do') === 'restore' && chosen !== undefined}
  <Restore name={chosen} isPrefix={false} ondone={finishRestore} onclose={cancelRestore} />
{/if}

<style>
  nav {
    display: flex;
    flex: 1;
    flex-wrap: wrap;
    align-items: center;
    gap: 4px;
    min-width: 160px;
  }

  .note {
    padding-bottom: 12px;
  }

  .deleted {
    padding-inline: 8px;
  }

  .parts {
    display: flex;
    flex: 1;
    gap: 24px;
    min-height: 0;
  }

  .list {
    display: flex;
    flex: 1 1 45%;
    flex-direction: column;
    min-width: 0;
    margin: 0 -8px;
  }

  .name {
    flex: 1;
    min-width: 0;
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }

  .size {
    width: 64px;
  }

  .revision {
    min-width: 96px;
  }

  @media (width < 640px) {
    .size,
    .revision {
      display: none;
    }
  }

  @media (width < 1100px) {
    .hasChosen .list {
      display: none;
    }
  }
</style>
