<!-- The details of all members. -->
<script lang="ts">
  import type { Member } from '../../api/cluster';
  import { count, duration, size } from '../../parts/format';
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import { nameOf, regionsOf, roleOf, stateOf } from './member';

  const { members }: { members: Member[] } = $props();
</script>

<Table>
  <table>
    <thead>
      <tr>
        <th>Member</th><th>State</th><th>Role</th><th>Region</th><th>Version</th><th class="number">Entries behind</th>
        <th class="number">Disk</th><th class="number">Memory</th><th class="number">Running for</th>
      </tr>
    </thead>
    <tbody>
      {#each regionsOf(members).flatMap((region) => region.members) as one (one.id)}
        {const { tone, text } = $derived(stateOf(one))}
        <tr>
          <td>
            <div class="strong data">{nameOf(one)}</div>
            <div class="muted data">{one.client_urls.join(', ')}</div>
          </td>
          <td>
            <State {tone}>{text}</State>
            {#each one.errors as error (error)}<div class="data muted error">{error}</div>{/each}
          </td>
          <td>{roleOf(one)}</td>
          <td class="data">{[one.region, one.zone].filter(Boolean).join(' / ') || 'none'}</td>
          <td>{one.version || 'unknown'}</td>
          {#each [count(one.lag_entries), size(one.disk_bytes), size(one.memory_bytes), duration(one.uptime_seconds)] as figure, place (place)}
            <td class={['number', { muted: !one.answered }]}>{one.answered ? figure : 'unknown'}</td>
          {/each}
        </tr>
      {/each}
    </tbody>
  </table>
</Table>

<style>
  td {
    white-space: nowrap;
  }

  .error {
    white-space: normal;
  }
</style>
