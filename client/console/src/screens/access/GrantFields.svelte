<!-- Fields for a grant. -->
<script lang="ts">
  import type { GrantDraft } from './access';
  import { scopeKindOf } from './scope';
  import ScopeFields from './ScopeFields.svelte';

  let { grant = $bindable() }: { grant: GrantDraft } = $props();

  function choose(verb: string, isChosen: boolean): void {
    grant.verbs = scopeKindOf(grant.kind).verbs.filter((one) => (one === verb ? isChosen : grant.verbs.includes(one)));
  }
</script>

<label class="field">
  <span>Effect</span>
  <select class="input" bind:value={grant.effect}>
    <option value="EFFECT_ALLOW">allow</option>
    <option value="EFFECT_DENY">deny, whatever other grants allow</option>
  </select>
</label>
<ScopeFields bind:kind={grant.kind} bind:place={grant.place} isForGrant />
<div class="row" role="group" aria-label="Verbs">
  {#each scopeKindOf(grant.kind).verbs as verb (verb)}
    <label class="verb"><input type="checkbox" value={verb} bind:checked={() => grant.verbs.includes(verb), (isChosen) => choose(verb, isChosen)} />{verb}</label>
  {/each}
</div>

<style>
  .verb {
    display: inline-flex;
    align-items: center;
    gap: 4px;
    min-height: var(--target-small);
  }
</style>
