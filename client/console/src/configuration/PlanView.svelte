<!-- The plan of a change: its sentences, violations and missing approvals, and the changed paths as details. -->
<script lang="ts">
  import { type Difference, type Item, nameOf, type Plan, type Unreached as UnreachedValue } from '../api/configuration';
  import { clock } from '../parts/clock.svelte';
  import Differences from '../parts/Differences.svelte';
  import FileLines from '../parts/FileLines.svelte';
  import { count, plural, sentence } from '../parts/format';
  import State from '../parts/State.svelte';
  import { router } from '../router.svelte';
  import { FILE, fileLinesOf, groupEffects, hintsOf, isFullyDescribed, missingText, needsOf } from './effects';
  import Hints from './Hints.svelte';
  import Needs from './Needs.svelte';
  import Reached from './Reached.svelte';
  import Sentences from './Sentences.svelte';
  import Unreached from './Unreached.svelte';

  interface Props {
    plan: Plan;
    /** Whether the conditions for applying it are shown elsewhere. */
    hidesNeeds?: boolean;
    /** Whether nothing is left for later, because it is beside a button that approves it. */
    isWhole?: boolean;
    /** Whether only the effect is shown, without conditions and instances. */
    isBrief?: boolean;
    /** Called to remove an override that keeps the change from an environment. */
    onfollow?: (value: UnreachedValue) => void;
  }
  const { plan, hidesNeeds = false, isWhole = false, isBrief = false, onfollow }: Props = $props();

  /** Environments that are named in a heading. */
  const TARGETS_MAX = (() => (isWhole ? Infinity : 6))();

  /** Entries of each list. More appear on request only, so that the buttons below a plan stay within reach. */
  const STEP = 20;
  let shown = $state((() => (isWhole ? Infinity : STEP))());

  const SENTENCES_SHOWN = 6;
  const hints = $derived(hintsOf(plan.description, plan.unreached));
  const warnings = $derived(new Set(plan.warnings.filter((warning) => !hints.some(({ text }) => text === warning))));
  /** Nobody may approve a value without seeing it, so the details are open if the sentences lack one. */
  const needsDetails = $derived(!isFullyDescribed(plan));
  const missing = $derived(needsOf(plan, clock.now).filter((need) => !need.isMet));
  const groups = $derived(groupEffects(plan.effects));
  const isNothing = $derived(plan.items.length === 0 && plan.effects.length === 0 && plan.violations.length === 0);
  /** Changed settings, such as environments. Changed layers are visible in their effects. */
  const settings = $derived(plan.items.filter((item) => !item.layer));
  const layers = $derived(plan.items.filter((item) => item.layer));
  const isNotation = $derived(layers.every(({ differences }) => differences.length > 0 && differences.every(({ path }) => path === FILE)));
  const rest = $derived([plan.violations, groups.length > 0 ? groups : layers, settings].reduce((sum, list) => sum + Math.max(list.length - shown, 0), 0));
  /** A new application or environment also lists the fields that were left empty. */
  const isUnset = ({ before, after }: Difference) => before === undefined && (after === '""' || after === '[]');
  const isCreated = ({ differences }: Item) => differences.some(isUnset) && differences.every(({ before }) => before === undefined);
  /** Objections are shown with their authors. */
  const problems = $derived((plan.problems ?? []).filter((problem) => !plan.conditions?.objections.includes(problem)));
  const hidesValues = $derived([...plan.effects, ...plan.items].some(({ differences }) => differences.some(({ before, after }) => before === '' || after === '')));
</script>

{#snippet details()}
  {#each groups.slice(0, shown) as group (JSON.stringify([group.document, group.targets]))}
    <section>
      <h3 class="data">
        {group.document}
        <span class="muted">in {group.targets.slice(0, TARGETS_MAX).join(', ')}{group.targets.length > TARGETS_MAX ? ` and ${count(group.targets.length - TARGETS_MAX)} more` : ''}</span>
      </h3>
      {#if group.targets.length > TARGETS_MAX}
        <details><summary>All {count(group.targets.length)}</summary><p class="data muted">{group.targets.join(', ')}</p></details>
      {/if}
      <Differences of={group.differences} {isWhole} />
    </section>
  {/each}

  {#if groups.length === 0 && layers.length > 0}
    <section>
      <h3>No effective value changes</h3>
      <p class="muted">{isNotation ? 'Only comments or the notation change:' : 'Other layers have precedence over the changed content:'}</p>
      {#each layers.slice(0, shown) as item (item.what)}<p class="data">{item.what}</p><Differences of={item.differences} {isWhole} />{/each}
    </section>
  {/if}

  {#each layers.filter((item) => groups.length > 0 && fileLinesOf(item).length > 0).slice(0, shown) as item (item.what)}
    <section>
      <h3 class="data">The file <span class="muted">of {item.layer ? `${nameOf(item.layer)} in ${item.layer.place}` : item.what}</span></h3>
      <FileLines of={fileLinesOf(item)} />
    </section>
  {/each}

  {#each settings.slice(0, shown) as item (item.what)}
    <section>
      <h3 class="data">{isCreated(item) ? '+ ' : ''}{item.what}</h3>
      <Differences of={item.differences.filter((one) => !isUnset(one))} {isWhole} />
    </section>
  {/each}

  {#if rest > 0}
    <div><button class="button" type="button" onclick={() => (shown += 10 * STEP)}>{plural(rest, 'more entry', 'more entries')}…</button></div>
  {/if}

  {#if !isBrief}
    {#if plan.needs.length > 0}<section><h3>Needed to apply it</h3><Needs needs={needsOf(plan, clock.now)} /></section>{/if}
    {#if plan.instances.length > 0}
      <details>
        <summary>{plural(plan.instances_count, 'live instance')}</summary>
        <ul class="lines">
          {#each plan.instances as instance, place (place)}
            <li class="data">{instance.who} at {instance.address || 'an unknown address'} <span class="muted">follows {nameOf(instance)} in {instance.environment || 'the defaults'}</span></li>
          {/each}
        </ul>
      </details>
    {/if}
    {#each plan.running.filter((one) => one.instances > 0) as one (nameOf(one) + one.environment)}
      <p class="muted data">
        {nameOf(one)} in {one.environment || 'the defaults'}: {count(one.current)} of {plural(one.instances, 'instance')}
        {one.instances === 1 ? 'uses' : 'use'} revision {count(one.revision)} now.
      </p>
    {/each}
    {#if plan.unheard.length > 0}
      <p class="muted">No complete answer from {plan.unheard.join(', ')}, so there may be more instances.</p>
    {/if}
  {/if}
{/snippet}

{#if isNothing}
  <div class="plan">
    <p class="muted">This changes nothing.</p>
    <Hints of={hints} />
  </div>
{:else}
  <div class={['plan', { brief: isBrief }]}>
    <Sentences of={plan.description} limit={isWhole ? Infinity : SENTENCES_SHOWN} isLarge hasExamples />
    <Unreached of={plan.unreached ?? []} {onfollow} />
    <Hints of={hints} />
    {#each warnings as warning (warning)}<p class="data"><State tone="warning">{sentence(warning)}</State></p>{/each}

    {#if plan.violations.length > 0}
      <section>
        <h3><State tone="bad">{plural(plan.violations.length, 'rule is violated', 'rules are violated')}</State></h3>
        <ul class="lines">
          {#each plan.violations.slice(0, shown) as violation, place (place)}
            <li class="data">
              <code>{violation.path || '/'}</code> {violation.rule}{violation.value ? `, found ${violation.value}` : ''}
              <div class="muted">{violation.document} in {violation.target || 'all environments'}{violation.layer ? `, from ${violation.layer}` : ''}</div>
            </li>
          {/each}
        </ul>
      </section>
    {/if}

    {#each problems as problem (problem)}<p class="data"><State tone="warning">{problem}</State></p>{/each}
    {#each plan.aborts_rollouts as change (change)}
      <p class="data"><State tone="warning"><span>This aborts the <a href={router.to('rollouts', { change })}>rollout of {change}</a>.</span></State></p>
    {/each}

    {#if plan.moved.length > 0}
      <section>
        <h3><State tone="warning">Changed by others meanwhile</State></h3>
        <ul class="lines">{#each plan.moved as row (row)}<li class="data">{row}</li>{/each}</ul>
      </section>
    {/if}

    <Reached {plan} />
    {#if missing.length > 0 && !hidesNeeds && !isBrief}<p class="data"><State tone="pending">Needs {missingText(missing)}</State></p>{/if}

    {#if hidesValues}<p class="muted">You may not read the hidden values. The role <code>meridian:reader</code> shows them.</p>{/if}

    {#if plan.reassigned.length > 0}
      <section>
        <h3>Users who would get another variant</h3>
        <ul class="lines">
          {#each plan.reassigned as one (`${one.application} ${one.environment} ${one.flag}`)}
            <li class="data">
              <a href={router.to('flags', { app: one.application, env: one.environment, flag: one.flag })}>{one.flag}</a>
              {one.environment ? `in ${one.environment}` : ''}: {count(one.changed)} of {plural(one.users, 'recently seen user')}
            </li>
          {/each}
        </ul>
      </section>
    {/if}

    {#each plan.replaced_keys ?? [] as one, place (place)}
      <p class="data">The segment <strong>{one.segment}</strong> would have {plural(one.count, 'stored key')}: {count(one.added)} new, {count(one.removed)} removed.</p>
    {/each}
    {#each plan.on_call ?? [] as one, place (place)}
      <p class="data">
        On call in {one.schedule} of {one.application}{one.environment ? ` in ${one.environment}` : ''}: {one.user_now || 'nobody'} → <strong>{one.user || 'nobody'}</strong>
      </p>
    {/each}

    {#if plan.effects_hidden > 0}
      <p class="muted">{plural(plan.effects_hidden, 'more document')} that you may not see.</p>
    {:else if plan.description?.hidden}
      <p class="muted">It also changes something that you may not see.</p>
    {/if}

    <details class="folded" open={needsDetails}>
      <summary>Details</summary>
      <div class="plan">{@render details()}</div>
    </details>
  </div>
{/if}

<style>
  .plan {
    display: grid;
    gap: 12px;
  }

  .brief {
    gap: 8px;
  }

  section {
    display: grid;
    gap: 8px;
  }

  .lines {
    display: grid;
    gap: 6px;
  }

  summary {
    cursor: pointer;
  }

  details ul {
    margin-top: 8px;
  }
</style>
