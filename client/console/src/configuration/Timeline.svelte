<!-- Applied changes in sentences, newest first. -->
<script lang="ts">
  import type { Snippet } from 'svelte';

  import { type Applied, secretOf } from '../api/configuration';
  import { May, onChange } from '../api/may.svelte';
  import { clockTime, date, personOf } from '../parts/format';
  import When from '../parts/When.svelte';
  import { router } from '../router.svelte';
  import Bypassed from './Bypassed.svelte';
  import { headlineOf } from './pending';
  import Sentences from './Sentences.svelte';
  import Ticket from './Ticket.svelte';

  interface Props {
    changes: readonly Applied[];
    /** Controls before an entry. */
    before?: Snippet<[Applied]>;
    /** More about an entry. */
    details?: Snippet<[Applied]>;
    /** Controls after an entry, instead of "Undo". */
    after?: Snippet<[Applied]>;
  }
  const { changes, before, details, after }: Props = $props();

  const SENTENCES_SHOWN = 3;

  /** Each of these permissions is sufficient to undo a change. A direct write of a secret has no ID, and is undone by another write. */
  const undoing = ({ id }: Applied) => (id ? ['rollback', 'propose'] : ['write']);
  const may = new May<string>(() =>
    after ? undefined : Object.fromEntries(changes.flatMap((one) => undoing(one).map((verb) => [`${verb} ${one.revision}`, onChange(verb, one.items)] as const))),
  );

  /** The page of an entry, and the dialog that undoes it. Users who only inherit from a change may not open it. */
  function addressesOf({ id, items: [item], description }: Applied): { page?: string; undo?: string | undefined } {
    if (!item) return {};
    if (id) return { page: router.to('changes', { applied: id }), undo: router.to('changes', { applied: id, do: 'undo' }) };
    const name = secretOf(item);
    const version = description?.statements.find((one) => one.version_before)?.version_before;
    return { page: router.to('secrets', { name }), undo: version ? router.to('secrets', { name, do: 'rollback', version: String(version) }) : undefined };
  }
</script>

<ol>
  {#each changes as change, place (change.revision)}
    {const { page, undo } = $derived(addressesOf(change))}
    {const day = $derived(date(change.unix_ms))}
    <li>
      {#if day !== date(changes[place - 1]?.unix_ms ?? 0)}<p class="day muted">{day}</p>{/if}
      <div class="entry">
        {@render before?.(change)}
        <span class="muted number">{clockTime(change.unix_ms)}</span>
        <div class="text">
          <Sentences of={change.description} limit={SENTENCES_SHOWN} />
          {@render details?.(change)}
          <p class="muted data">
            <bdi>{personOf(change.author_name || change.author)}</bdi>{change.applied_by && change.applied_by !== change.author ? `, applied by ${personOf(change.applied_by_name || change.applied_by)}` : ''},
            <When unixMs={change.unix_ms} />{#if page}: <a href={page}>{change.reason || 'details'}</a>{/if}{#if change.ticket}, <Ticket ticket={change.ticket} />{/if}
          </p>
          <Bypassed {change} />
        </div>
        {#if after}{@render after(change)}
        {:else if undo && may.is(...undoing(change).map((verb) => `${verb} ${change.revision}`))}
          <a class="button small" href={undo} aria-label="Undo {headlineOf(change.description?.statements)}">Undo…</a>
        {/if}
      </div>
    </li>
  {/each}
</ol>

<style>
  .day {
    padding-top: 8px;
    font-size: 12px;
    font-weight: 500;
  }

  .entry {
    display: flex;
    flex-wrap: wrap;
    align-items: start;
    justify-content: end;
    gap: 4px 12px;
    padding: 10px 0;
    border-bottom: 1px solid var(--line);
  }

  .text {
    display: grid;
    flex: 1 1 160px;
    gap: 4px;
    min-width: 0;
  }
</style>
