<!-- Applied changes, newest first. -->
<script lang="ts">
  import type { Snippet } from 'svelte';

  import type { Applied } from '../api/configuration';
  import { count, personOf } from '../parts/format';
  import When from '../parts/When.svelte';
  import { router } from '../router.svelte';
  import AppliedTitle from './AppliedTitle.svelte';
  import Bypassed from './Bypassed.svelte';
  import { subjectOf } from './pending';
  import Ticket from './Ticket.svelte';

  interface Props {
    changes: Applied[];
    /** Whether the items have their values, and `details` shows them. */
    hasValues?: boolean;
    /** Controls before an entry. */
    before?: Snippet<[Applied]>;
    /** More about an entry. */
    details?: Snippet<[Applied]>;
    /** Controls after an entry. */
    after?: Snippet<[Applied]>;
  }
  const { changes, hasValues = false, before, details, after }: Props = $props();
</script>

<ol>
  {#each changes as change (change.id + change.revision)}
    <li>
      {@render before?.(change)}
      <div class="text">
        <p class="data"><a class="strong" href={router.to('changes', { applied: change.id })}>{#if hasValues}{change.reason || 'Without a reason'}{:else}<AppliedTitle {change} />{/if}</a></p>
        <p class="muted data">
          <bdi>{personOf(change.author_name || change.author)}</bdi>{change.applied_by && change.applied_by !== change.author ? `, applied by ${personOf(change.applied_by_name || change.applied_by)}` : ''},
          <When unixMs={change.unix_ms} />, {!hasValues && change.reason && change.items.length > 0 ? `${subjectOf(change.items)}, ` : ''}revision {count(change.revision)}{#if change.ticket}, <Ticket ticket={change.ticket} />{/if}
        </p>
        <Bypassed {change} />
        {@render details?.(change)}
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
