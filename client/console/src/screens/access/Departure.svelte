<!-- What else follows from disabling or deleting a person: for their tokens, and for identities that keep working. -->
<script lang="ts">
  import type { Api } from '../../api/description';
  import { plural } from '../../parts/format';
  import State, { type Tone } from '../../parts/State.svelte';

  const { of }: { of: Api['Departure'] } = $props();

  const SHOWN = 20;
  const FATES: Record<string, [Tone, string]> = {
    stops: ['warning', 'stops working: it has only the permissions of this person'],
    narrows: ['warning', 'loses some of its permissions'],
    continues: ['warning', 'keeps working, and this person has seen its secret'],
    ends: ['neutral', 'ends'],
  };
  const tokens = $derived(of.tokens.slice(0, SHOWN));
</script>

{#each tokens as { id, holder, fate } (id)}
  {const [tone, text] = $derived(FATES[fate] ?? (['neutral', fate] as const))}
  <p class="data"><State {tone}>The token {id} of {holder} {text}.</State></p>
{/each}
{#if of.tokens_count > tokens.length}<p class="muted">It also affects {plural(of.tokens_count - tokens.length, 'other token')}.</p>{/if}
{#each of.remaining_identities as { identity } (identity)}<p class="data"><State tone="warning">Their identity {identity} keeps working.</State></p>{/each}
{#each of.probable_identities as { identity } (identity)}
  <p class="data"><State tone="warning">{identity} may be the same person. It is not linked, and keeps working.</State></p>
{/each}
