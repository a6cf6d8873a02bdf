<!-- One rule: for whom it is, and what they get. -->
<script lang="ts">
  import Icon from '../../parts/Icon.svelte';
  import ConditionFields from './ConditionFields.svelte';
  import { generateName, type RuleForm } from './rules';

  interface Props {
    /** Changed in place. */
    rule: RuleForm;
    variants: readonly string[];
    segments: readonly string[];
  }
  const { rule, variants, segments }: Props = $props();

  const total = $derived(rule.split.reduce((sum, { weight }) => sum + (Number(weight) || 0), 0));

  function choose(result: string): void {
    rule.result = result === 'split' || result === 'logic' ? result : 'serve';
    if (rule.result === 'serve') rule.serve = result || rule.serve;
    else if (rule.result === 'split' && rule.split.length === 0) {
      rule.split = variants.map((variant, place) => ({ variant, weight: String(Math.floor(100 / variants.length) + (place < 100 % variants.length ? 1 : 0)) }));
    }
  }
</script>

<div class="form">
  <div class="field">
    <label class="field"><span>Name</span><input class="input" bind:value={rule.name} oninput={() => (rule.generated ||= generateName())} placeholder="optional" spellcheck="false" /></label>
    <span class="muted">Summaries call the users of the rule by this name, as in “on for staff”. Without a name, they show the condition.</span>
  </div>
  <ConditionFields condition={rule.condition} {segments} otherwise="everybody" />
  <label class="field">
    <span>They get</span>
    <select class="input" value={rule.result === 'serve' ? `=${rule.serve}` : rule.result} onchange={({ currentTarget: { value } }) => choose(value.replace(/^=/, ''))}>
      {#each variants as variant (variant)}<option value="={variant}">{variant}</option>{/each}
      <option value="split">variants by percentage</option>
      {#if rule.result === 'logic'}<option value="logic">the result of JSON logic</option>{/if}
    </select>
  </label>
  {#if rule.result === 'split'}
    <ul class="form parts">
      {#each rule.split as part, place (place)}
        <li class="row">
          <select class="input" bind:value={part.variant} aria-label="Variant">
            {#each variants as variant (variant)}<option>{variant}</option>{/each}
          </select>
          <input class="input short" bind:value={part.weight} inputmode="numeric" aria-label="Share of {part.variant}" />
          <span class="muted">{total > 0 ? `${Math.round((1000 * (Number(part.weight) || 0)) / total) / 10} %` : ''}</span>
          <button class="button quiet small" type="button" aria-label="Remove {part.variant}" onclick={() => rule.split.splice(place, 1)}><Icon name="close" /></button>
        </li>
      {/each}
      <li>
        <button class="button small" type="button" onclick={() => rule.split.push({ variant: variants[0] ?? '', weight: '0' })}>Add a variant</button>
      </li>
    </ul>
  {:else if rule.result === 'logic'}
    <textarea class="input" aria-label="JSON logic" rows="6" bind:value={rule.logic} spellcheck="false"></textarea>
  {/if}
  {#if rule.ramp.length === 0}
    <div class="row">
      <label class="row">
        Only for <input class="input short" bind:value={rule.percent} inputmode="decimal" placeholder="100" aria-label="Share of the users in %" /> % of them
      </label>
      <button class="button quiet small" type="button" onclick={() => (rule.ramp = [{ at: '', percent: rule.percent || '1' }])}>Grow over time</button>
    </div>
  {:else}
    <ul class="form parts">
      {#each rule.ramp as step, place (place)}
        <li class="row">
          <input class="input" type="datetime-local" bind:value={step.at} aria-label="Time of step {place + 1}" />
          <input class="input short" bind:value={step.percent} inputmode="decimal" aria-label="Share from step {place + 1} in %" /> %
          <button class="button quiet small" type="button" aria-label="Remove step {place + 1}" onclick={() => rule.ramp.splice(place, 1)}><Icon name="close" /></button>
        </li>
      {/each}
      <li><button class="button small" type="button" onclick={() => rule.ramp.push({ at: '', percent: '100' })}>Add a step</button></li>
    </ul>
  {/if}
</div>

<style>
  .short {
    width: 64px;
  }

  .parts {
    gap: 6px;
  }
</style>
