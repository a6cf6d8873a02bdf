<!-- Somebody else has changed what the user is editing. The user decides which version applies. -->
<script lang="ts">
  import type { Form } from './fields.svelte';
  import Lines from './Lines.svelte';
  import State from './State.svelte';

  const { form }: { form: Form | undefined } = $props();
  const conflict = $derived(form?.conflict);
</script>

{#if conflict}
  <div class="card form" role="alert">
    <p><State tone="warning"><strong>Somebody changed this while you were editing it</strong></State></p>
    <h3>Their changes</h3>
    <Lines before={conflict.before} after={conflict.theirs} />
    <div class="row">
      {#if form?.canKeepBoth}<button class="button" type="button" onclick={() => form.decide?.('both')}>Keep both</button>{/if}
      <button class="button" type="button" onclick={() => form?.decide?.('theirs')}>Take theirs</button>
      <button class="button" type="button" onclick={() => form?.decide?.('mine')}>Replace theirs with mine</button>
    </div>
  </div>
{/if}
