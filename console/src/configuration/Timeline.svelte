<!-- Applied changes, newest first. -->
<script lang="ts">
  import type { Snippet } from 'svelte';

  import type { Applied } from '../api/configuration';
  import { count, personOf, plural } from '../parts/format';
  import State from '../parts/State.svelte';
  import When from '../parts/When.svelte';
  import { router } from '../router.svelte';
  import AppliedTitle from './AppliedTitle.svelte';
  import Ticket from './Ticket.svelte';

  interface Props {
    changes: Applied[];
    /** Controls before an entry. */
    before?: Snippet<[Applied]>;
    /** Controls after an entry. */
    after?: Snippet<[Applied]>;
  }
  const { changes, before, after }: Props = $props();
</script>

<ol>
  {#each changes as change (change.id + change.revision)}
    <li>
      {@render before?.(change)}
      <div class="text">
        <p class="data"><a class="strong" href={router.to('changes', { applied: change.id })}><AppliedTitle {change} /></a></p>
        <p class="muted data">
          <bdi>{personOf(change.author_name || change.author)}</bdi>{change.applied_by && change.applied_by !== change.author ? `, applied by ${personOf(change.applied_by_name || change.applied_by)}` : ''},
          <When unixMs={change.unix_ms} />, {plural(change.items.length, 'edit')}, revision {count(change.revision)}{#if change.ticket}, <Ticket ticket={change.ticket} />{/if}
        </p>
        {#if change.bypassed.length > 0}
          <p class="data"><State tone="warning">Approvals were bypassed: {change.bypassed.join(', ')}</State></p>
        {/if}
      </div>
      {@render after?.(change)}
    </li>
  {/each}
</ol>

<style>
  li {
    display: flex;
    align-items: start;
    gap: 12px;
    padding: 12px 0;
    border-bottom: 1px solid var(--line);
  }

  .text {
    flex: 1;
    min-width: 0;
  }
</style>
