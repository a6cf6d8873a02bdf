<!-- The effect of a planned change of the access rules: who gains and who loses permissions. -->
<script module lang="ts">
  import type { Api } from '../../api/description';
  import type { Problem } from '../../api/request';

  /** Whether the user may not see the permissions of others. */
  export const isForbidden = (problem: Problem | undefined): boolean => problem?.code === 'PERMISSION_DENIED';
</script>

<script lang="ts">
  import { connection } from '../../api/connection.svelte';
  import { RawJson, write } from '../../api/json';
  import { post } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import { plural, time } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import { Settled } from '../../parts/settled.svelte';
  import State from '../../parts/State.svelte';
  import { nameOf, type Subject } from './access';
  import Departure from './Departure.svelte';
  import { scopeText } from './scope';

  interface Props {
    /** The request for the preview; `undefined` while the form is not complete. */
    change: object | undefined;
    /** Called when the effect is known, or with the reason why there is none. */
    onready: (isKnown: boolean, problem: Problem | undefined) => void;
  }
  const { change, onready }: Props = $props();

  type Held = Api['HeldGrant'];
  type Preview = Api['PreviewChangeResponse'];

  const written = $derived(change ? write(change) : '');
  const settled = new Settled(() => written);

  const preview = new Resource(() => {
    const asked = settled.value;
    return asked ? (signal) => post<Preview>('/v1/access/preview', new RawJson(asked), { signal }) : undefined;
  }, ['access']);
  // A button that is disabled again during a click loses it. So the refusal of an earlier form does not count, and the effect stays known
  // while it is read again after changes of others.
  $effect(() => onready(settled.isCurrent && !preview.isOther && preview.data !== undefined, settled.isCurrent ? preview.problem : undefined));

  function limitsOf({ role, assignment }: Held): string {
    if (!assignment) return '';
    const { scope, not_after_unix_ms: until } = assignment;
    return [
      `role ${role === assignment.role ? role : `${assignment.role}, which includes ${role}`}`,
      scope ? `only for ${scopeText(scope)}` : '',
      until ? `until ${time(until)}` : '',
    ]
      .filter(Boolean)
      .join(', ');
  }

  /** A built-in role has the same verbs on many scopes, which are listed together. */
  function grouped(held: Held[]): { first: Held; scopes: string[] }[] {
    const groups = new Map<string, { first: Held; scopes: string[] }>();
    for (const one of held) {
      const key = JSON.stringify([one.grant?.effect, one.grant?.verbs, limitsOf(one)]);
      const group = groups.get(key) ?? { first: one, scopes: [] };
      group.scopes.push(scopeText(one.grant?.scope));
      groups.set(key, group);
    }
    return [...groups.values()];
  }

  const subjectName = (subject: Subject) => (subject.name === '-' ? 'the new token' : nameOf(subject));
  const isSelf = (subject: Subject) => connection.actor === `user:${subject.name}`;
</script>

{#snippet grants(held: Held[], count: number, isGained: boolean)}
  {#each grouped(held) as { first: one, scopes }, place (place)}
    {const isDenied = $derived(one.grant?.effect === 'EFFECT_DENY')}
    {const word = $derived(isGained ? (isDenied ? 'is denied' : 'gains') : isDenied ? 'is no longer denied' : 'loses')}
    {const isLess = $derived(isGained === isDenied)}
    <li class="data {isLess ? 'removed' : 'added'}">
      <span aria-hidden="true">{isLess ? '−' : '+'}</span>
      <strong>{word}</strong>
      {one.grant?.verbs.join(', ')} on {scopes.length === 1 ? scopes[0] : plural(scopes.length, 'part')}
      {#if scopes.length > 1}<span class="limits">{scopes.join('; ')}</span>{/if}
      <span class="limits">{limitsOf(one)}</span>
    </li>
  {/each}
  {#if count > held.length}<li class="muted">and {plural(count - held.length, 'more grant')}</li>{/if}
{/snippet}

<section aria-label="Effect" class="form">
  <h3>Effect</h3>
  {#if !change}
    <p class="muted">Complete the form to see who gains and who loses permissions.</p>
  {:else if isForbidden(preview.problem)}
    <p class="muted">You may not see the permissions of others, so the effect is not shown. The server checks the change.</p>
  {:else}
    <Loaded of={preview}>
      {#snippet children(data)}
        {const changed = $derived(data.subjects.filter((one) => one.gained_count + one.lost_count > 0))}
        {#if changed.length === 0}
          <p><State tone="neutral">Nobody gains or loses permissions.</State></p>
        {:else}
          <p>
            {plural(changed.filter((one) => one.gained_count > 0).length, 'subject')} with new grants,
            {plural(changed.filter((one) => one.lost_count > 0).length, 'subject')} with fewer.
          </p>
        {/if}
        {#each changed as one (nameOf(one.subject))}
          <div>
            <h4 class="data">{subjectName(one.subject)}{#if isSelf(one.subject)}{' '}<State tone="warning">this is you</State>{/if}</h4>
            <ul>
              {@render grants(one.gained, one.gained_count, true)}
              {@render grants(one.lost, one.lost_count, false)}
            </ul>
          </div>
        {/each}
        {#if data.departure}<Departure of={data.departure} />{/if}
        {#each data.warnings ?? [] as warning (warning)}<p class="data"><State tone="warning">{warning}</State></p>{/each}
        {#if data.subjects_count > data.subjects.length}
          <p class="muted">The change reaches {plural(data.subjects_count, 'subject')}; the first {data.subjects.length} are compared.</p>
        {/if}
      {/snippet}
    </Loaded>
  {/if}
</section>

<style>
  ul {
    display: grid;
    gap: 2px;
    margin-top: 4px;
  }

  h4 {
    margin: 0;
    font-size: 13px;
    font-weight: 600;
  }

  .added,
  .removed {
    padding: 2px 8px;
    border-radius: 4px;
  }

  .added {
    background: var(--added-ground);
    color: var(--added);
  }

  .removed {
    background: var(--removed-ground);
    color: var(--removed);
  }

  .limits {
    display: block;
    font-size: 12px;
  }
</style>
