<!-- How an applied change did without its approvals: in an emergency, or after a review elsewhere. -->
<script lang="ts">
  import { type Applied, REVIEWED_ELSEWHERE } from '../api/configuration';
  import State from '../parts/State.svelte';
  import Ticket from './Ticket.svelte';

  const { change }: { change: Applied } = $props();
  const [, commit, address] = $derived(/^commit (\S+) at (\S+)$/.exec(change.review?.text ?? '') ?? []);
</script>

{#if change.exception === REVIEWED_ELSEWHERE}
  <p class="data">
    <State tone="good"><span>{#if commit && address}Reviewed at <Ticket ticket={address} />, commit <code>{commit}</code>{:else}Reviewed elsewhere: {change.review?.text}{/if}</span></State>
  </p>
{:else if change.bypassed.length > 0}
  <p class="data"><State tone="warning">Approvals were bypassed: {change.bypassed.join(', ')}</State></p>
{/if}
