<!-- What do some users get, and which rule decides? With edits also: what would they get then? -->
<script lang="ts">
  import type { Edit } from '../../api/configuration';
  import { read, write } from '../../api/json';
  import { May, onLayer } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import Choices, { choicesOf } from '../../parts/Choices.svelte';
  import { plural } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import { Settled } from '../../parts/settled.svelte';
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import { router } from '../../router.svelte';
  import type { Explanation, Rule } from './flag';
  import { titleOf } from './rules';
  import { deciding, PEOPLE_MAX, peopleOf, type Results, resultText, test, type TrialResult, typesOf } from './trial';

  interface Props {
    application: string;
    environment: string;
    name: string;
    /** The rules of the flag in `environment`, after the edits. */
    rules: readonly Rule[];
    /** A change that is not made. */
    edits?: readonly Edit[];
    /** Environments in which it can be tested, too. */
    environments?: readonly string[];
  }
  const { application, environment, name, rules, edits = [], environments = [] }: Props = $props();

  const may = new May(() => ({ evaluate: onLayer('evaluate', { application, document: 'flags', place: environment ? `environment/${environment}` : 'defaults' }) }));

  const typed = $derived(router.get('person'));
  const common = $derived(router.get('with'));
  const people = $derived(peopleOf(typed, common));
  const columns = $derived([environment, ...choicesOf(router.get('also')).filter((one) => one !== environment)]);
  const asked = $derived(write({ people: people.slice(0, PEOPLE_MAX), edits, columns }));
  const settled = new Settled(() => asked);

  const results = new Resource(() => {
    const [app, flag] = [application, name];
    const { people: some, edits: change, columns: places } = read(settled.value) as { people: typeof people; edits: Edit[]; columns: string[] };
    if (some.length === 0) return undefined;
    return (signal) => Promise.all(places.map(async (place) => ({ place, people: some, ...(await test(app, place, flag, some, change, signal)) })));
  }, ['config']);

  /** How many people get each variant. */
  function sum(all: readonly TrialResult[]): string {
    const counts = new Map<string, number>();
    for (const one of all) counts.set(resultText(one), (counts.get(resultText(one)) ?? 0) + 1);
    return [...counts].map(([variant, number]) => `${variant} ${number}`).join(', ');
  }

  /** Other flags and environments can have another rule with the same generated name. */
  function subjectOf(subject: string, isOwn: boolean): string {
    const rule = isOwn ? rules.find((one) => subject === `rule ${one.name}`) : undefined;
    return rule ? `rule ${titleOf(rule)}` : subject;
  }

  const isMoved = ({ now, then }: Results, row: number) => !!then && resultText(now[row]) !== resultText(then[row]);
</script>

{#snippet steps(explained: Explanation, isOwn: boolean)}
  <ol>
    {#each explained.steps as step, place (place)}
      <li class="data">
        <State tone={step.decision === 'decides' ? 'good' : 'neutral'}>{step.decision === 'decides' ? 'decides' : 'goes on'}</State>
        <strong>{subjectOf(step.subject.replaceAll('`', ''), isOwn)}</strong>: {step.because.replaceAll('`', '')}
        {#if step.explanation}{@render steps(step.explanation, false)}{/if}
      </li>
    {/each}
  </ol>
{/snippet}

{#if !may.isForbidden('evaluate')}
  <section class="form">
    <h2>Who gets it{edits.length > 0 ? ', now and after the change' : ''}?</h2>
    <div class="fields">
      <label class="field">
        <span>Names or IDs of users</span>
        <textarea
          class="input"
          rows={Math.min(Math.max(typed.split('\n').length, 2), 8)}
          placeholder={'ann\nbob team=qa country=DE'}
          value={typed}
          oninput={(event) => router.change({ person: event.currentTarget.value })}
          spellcheck="false"
        ></textarea>
        <span class="muted">up to {PEOPLE_MAX}, one in each line, with their attributes</span>
      </label>
      <label class="field">
        <span>Attributes of all</span>
        <input class="input" placeholder="team=qa" value={common} oninput={(event) => router.change({ with: event.currentTarget.value })} spellcheck="false" />
      </label>
    </div>
    {#if environments.length > 1}
      <div><Choices name="also" label="Environments" options={environments} otherwise={environment ? [environment] : []} /></div>
    {/if}
    {#if people.length > PEOPLE_MAX}<p><State tone="warning">These are the first {PEOPLE_MAX} of {plural(people.length, 'user')}.</State></p>{/if}
    {#if people.length > 0}
      <Loaded of={results}>
        {#snippet children(found)}
          <div role="status" class="form">
            {#each found as one (one.place)}
              <p class="data">
                {#if found.length > 1}<strong>{one.place || 'defaults'}:</strong>{/if}
                {sum(one.now)}{one.then ? ` → ${sum(one.then)}` : ''}
              </p>
            {/each}
          </div>
          <Table>
            <table>
              <thead>
                <tr><th>User</th>{#each found as one (one.place)}<th class="data">{found.length > 1 ? one.place || 'defaults' : 'Gets'}</th>{/each}</tr>
              </thead>
              <tbody>
                {#each found[0]?.people ?? [] as person, row (person.name)}
                  <tr>
                    <td class="data">{person.name}{#if typesOf(person)}<div class="muted">{typesOf(person)}</div>{/if}</td>
                    {#each found as one (one.place)}
                      {const last = $derived((one.then ?? one.now)[row])}
                      <td class="data">
                        {#if isMoved(one, row)}<span class="muted">{resultText(one.now[row])} →</span> <State tone="pending"><strong>{resultText(last)}</strong></State>
                        {:else}<strong>{resultText(last)}</strong>{/if}
                        {#if last && !('error' in last)}
                          {const isOwn = $derived(one.place === environment)}
                          <details><summary class="muted">{subjectOf(deciding(last), isOwn)}</summary>{@render steps(last, isOwn)}</details>
                        {/if}
                      </td>
                    {/each}
                  </tr>
                {/each}
              </tbody>
            </table>
          </Table>
        {/snippet}
      </Loaded>
    {/if}
  </section>
{/if}

<style>
  .fields {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(220px, 100%), 1fr));
    gap: 12px 16px;
  }

  summary {
    cursor: pointer;
  }

  ol {
    display: grid;
    gap: 4px;
  }

  ol ol {
    padding-inline-start: 24px;
  }
</style>
