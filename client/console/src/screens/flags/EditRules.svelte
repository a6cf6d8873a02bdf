<!-- Edits the rules of a flag on its page, as forms or JSON, with their effect and a test of users before they are written. -->
<script lang="ts">
  import { setContext } from 'svelte';

  import { isJson, read, write } from '../../api/json';
  import { REMEDIES } from '../../configuration/effects';
  import { Fields } from '../../parts/fields.svelte';
  import { pretty } from '../../parts/format';
  import Icon from '../../parts/Icon.svelte';
  import State from '../../parts/State.svelte';
  import { type Flag, type Rule, served } from './flag';
  import FlagDialog from './FlagDialog.svelte';
  import RuleFields from './RuleFields.svelte';
  import { audienceOf, faultOf, formOfRule, isGeneral, nameOf, newRule, type RuleForm, ruleOf, withAdded } from './rules';
  import Trial from './Trial.svelte';

  interface Props {
    application: string;
    environment: string;
    name: string;
    flag: Flag;
    revision: number;
    segments: readonly string[];
    onclose: () => void;
  }
  const { application, environment, name, flag, revision, segments, onclose }: Props = $props();

  const place = $derived(environment ? `environment/${environment}` : 'defaults');
  const draft = (() => `rules ${application} ${place} ${name}`)();
  // Both views are one field, because they show the same list.
  const form = new Fields(draft, () => ({ list: { rules: (flag.rules ?? []).map(formOfRule), json: '' } }), {
    revision: () => revision,
    describe: ({ list }) => list.rules.map((rule) => `${rule.name || 'rule'}${rule.enables ? '' : ' (skipped)'}: ${summary(rule, '')}`).join('\n'),
    merge: (before, mine, theirs) => {
      const rules = mine.list.json ? undefined : withAdded(before.list.rules, mine.list.rules, theirs.list.rules);
      return rules && { list: { rules, json: '' } };
    },
  });
  setContext(REMEDIES, { 'partial-exclusion': 'Press “Up” at the rule until it is before them.' });
  const fields = $derived(form.values.list);
  const variants = $derived(Object.keys(flag.variants));
  /** The rule whose fields are open. */
  let open = $state((() => (flag.rules?.length === 1 ? form.values.list.rules[0]?.id : undefined))());
  const isJsonView = $derived(fields.json !== '');

  const names = $derived(fields.rules.map(nameOf));
  const faults = $derived(fields.rules.map((rule) => faultOf(rule, names)));
  const written = $derived.by(() => {
    if (isJsonView) return isJson(fields.json) ? fields.json : undefined;
    return faults.some(Boolean) ? undefined : write(fields.rules.map(ruleOf));
  });
  const isChanged = $derived(written !== undefined && written !== write((flag.rules ?? []).map(formOfRule).map(ruleOf)));
  const request = $derived(isChanged ? { application, place, name, base: form.base, replace: `{"rules": ${written}}` } : undefined);

  function summary(rule: RuleForm, fault: string): string {
    if (fault) return fault;
    const stored = ruleOf(rule);
    return `${audienceOf(stored)}: ${served(stored)}`;
  }

  function add(): void {
    const on = Object.entries(flag.variants).find(([, value]) => value === true);
    const rule = newRule(on?.[0] ?? variants[0] ?? '');
    // After a rule for everybody, such as a rollout, it would miss the users whom that rule reaches.
    const general = fields.rules.findIndex(isGeneral);
    fields.rules.splice(general < 0 ? fields.rules.length : general, 0, rule);
    open = rule.id;
  }

  function move(from: number, to: number): void {
    const [rule] = fields.rules.splice(from, 1);
    if (rule) fields.rules.splice(to, 0, rule);
  }

  function switchView(): void {
    if (!isJsonView) fields.json = pretty(written ?? '[]');
    else {
      fields.rules = (read(fields.json) as Rule[]).map(formOfRule);
      fields.json = '';
    }
  }
</script>

<FlagDialog title="Rules in {environment || 'the defaults'}" isInPage {request} {form} name={draft} {onclose}>
  {#snippet children(edits)}
    <p class="muted">The first rule that applies decides.{environment ? ` These rules replace those that ${environment} inherits.` : ''}</p>
    {#if isJsonView}
      <textarea class="input" aria-label="Rules as JSON" rows="20" bind:value={() => fields.json, (text) => (fields.json = text || ' ')} aria-invalid={written === undefined} spellcheck="false"></textarea>
      {#if written === undefined}<p><State tone="bad">This is not valid JSON.</State></p>{/if}
    {:else}
      <ol>
        {#each fields.rules as rule, at (rule.id)}
          {const label = $derived(rule.name || `rule ${at + 1}`)}
          <li class="rule">
            <div class="head">
              <button class="toggle" type="button" aria-expanded={open === rule.id} onclick={() => (open = open === rule.id ? undefined : rule.id)}>
                <Icon name="chevron" />
                <span class="data"><strong>{rule.name}</strong> <span class={{ muted: !!rule.name || !!faults[at] }}>{summary(rule, faults[at] ?? '')}</span></span>
              </button>
              <div class="controls">
                <label><input type="checkbox" bind:checked={rule.enables} aria-label="Use {label}" />Use</label>
                <button class="button quiet small" type="button" disabled={at === 0} aria-label="Move {label} up" onclick={() => move(at, at - 1)}>Up</button>
                <button class="button quiet small" type="button" disabled={at === fields.rules.length - 1} aria-label="Move {label} down" onclick={() => move(at, at + 1)}>Down</button>
                <button class="button quiet small" type="button" aria-label="Remove {label}" onclick={() => fields.rules.splice(at, 1)}>Remove</button>
              </div>
            </div>
            {#if open === rule.id}<div class="body"><RuleFields {rule} {variants} {segments} /></div>{/if}
          </li>
        {/each}
        <li class="rule last data">Everybody else gets <strong>{flag.default ?? 'the default in the code'}</strong></li>
      </ol>
    {/if}
    <div class="row">
      {#if !isJsonView}<button class="button" type="button" onclick={add}><Icon name="plus" />Add a rule</button>{/if}
      <button class="button quiet" type="button" disabled={written === undefined} onclick={switchView}>{isJsonView ? 'Show as forms' : 'Show as JSON'}</button>
    </div>
    <Trial {application} {environment} {name} rules={isJsonView || written === undefined ? (flag.rules ?? []) : fields.rules.map(ruleOf)} {edits} />
  {/snippet}
</FlagDialog>

<style>
  ol {
    display: grid;
    gap: 8px;
  }

  .rule {
    min-width: 0;
    border: 1px solid var(--line);
    border-radius: 8px;
  }

  .last {
    padding: 10px 12px;
    background: var(--hover);
  }

  .head {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 0 8px;
    padding: 8px;
  }

  .controls,
  .controls label {
    display: flex;
    align-items: center;
    gap: 2px;
  }

  .controls label {
    gap: 4px;
    min-height: var(--target-small);
    padding-inline-end: 8px;
    font-weight: 500;
  }

  .controls :disabled {
    opacity: 0.5;
  }

  .toggle {
    display: flex;
    flex: 1 1 220px;
    gap: 4px;
    align-items: start;
    min-width: 0;
    min-height: var(--target-small);
    padding: 2px 0;
    border: 0;
    background: none;
    text-align: left;
    cursor: pointer;
  }

  .toggle :global(svg) {
    margin-top: 2px;
  }

  .toggle[aria-expanded='true'] :global(svg) {
    transform: rotate(90deg);
  }

  .body {
    padding: 12px;
    border-top: 1px solid var(--line);
  }
</style>
