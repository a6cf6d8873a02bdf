<!-- Checks whether somebody has a permission, and shows the grant that decides. -->
<script lang="ts">
  import { connection } from '../../api/connection.svelte';
  import type { Api } from '../../api/description';
  import { post } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import State from '../../parts/State.svelte';
  import { router } from '../../router.svelte';
  import { assignmentText, subjectOf } from './access';
  import { AREAS, areaOf, scopeText } from './scope';

  const id = $props.id();

  type Decision = Api['CanResponse'];

  const area = $derived(areaOf(router.get('area')));
  const verb = $derived(area.verbs.includes(router.get('verb')) ? router.get('verb') : (area.verbs[0] ?? 'read'));
  const who = $derived(router.get('who'));
  const place = $derived(router.get('path'));

  /** Who has not asked yet would be told that they may not read everything. */
  const isAsked = $derived(connection.access.state === 'open' || ['who', 'verb', 'area', 'path'].some((name) => router.get(name)));

  const decision = new Resource(() => {
    if (!isAsked) return undefined;
    const subject = who ? { subject: subjectOf(who) } : {};
    const question = { ...subject, verb, scope: area.scope(place) };
    return (signal) => post<Decision>('/v1/access/can', question, { signal });
  }, ['access']);

  const change = (name: string) => (event: Event) => {
    const { value } = event.currentTarget as HTMLInputElement | HTMLSelectElement;
    router.change({ [name]: value });
  };
</script>

<div class="stack">
  <div class="question">
    <label class="field">
      <span>May</span>
      <input class="input" value={who} oninput={change('who')} placeholder="you, or for example ann" aria-describedby={id} spellcheck="false" autocapitalize="none" />
    </label>
    <label class="field">
      <span>do this</span>
      <select class="input" value={verb} onchange={change('verb')}>{#each area.verbs as one (one)}<option>{one}</option>{/each}</select>
    </label>
    <label class="field">
      <span>with</span>
      <select class="input" value={area.name} onchange={change('area')}>
        {#each AREAS as one (one.name)}<option value={one.name}>{one.title}</option>{/each}
      </select>
    </label>
    {#if area.place}
      <label class="field place">
        <span>{area.place}</span>
        <input class="input" value={place} oninput={change('path')} placeholder="everything, or for example {area.example}" spellcheck="false" />
      </label>
    {/if}
  </div>
  <p {id} class="muted">
    A name is a user. Others begin with their kind: <code>token:ID</code>, <code>group:issuer|name</code>, <code>jwt:issuer|name</code>,
    <code>spiffe://…</code>
  </p>

  <Loaded of={decision}>
    {#snippet children(data)}
      {const isAllowed = $derived(data.grant?.effect === 'EFFECT_ALLOW' || (data.allowed && data.enforced))}
      <section class="card form" aria-live="polite">
        <p class="answer">
          <State tone={isAllowed ? 'good' : 'bad'}><strong>{isAllowed ? 'Yes' : 'No'}</strong></State>
        </p>
        <p class="data why">{data.why}</p>
        {#if data.grant && data.role}
          <dl class="facts">
            <div><dt>Decided by</dt><dd class="data"><a href={router.to('access', { view: 'roles', role: data.role })}>{data.role}</a>, grant {data.grant.number}</dd></div>
            <div><dt>{data.grant.effect === 'EFFECT_DENY' ? 'Denies' : 'Allows'}</dt><dd class="data">{data.grant.verbs.join(', ')}</dd></div>
            <div><dt>On</dt><dd class="data">{scopeText(data.grant.scope)}</dd></div>
            {#if data.assignment}<div><dt>Assigned as</dt><dd class="data">{assignmentText(data.assignment)}{data.through ? ` to ${data.through.name}` : ''}</dd></div>{/if}
          </dl>
        {/if}
      </section>
    {/snippet}
  </Loaded>
</div>

<style>
  .question {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(150px, 1fr));
    gap: 12px;
    align-items: end;
  }

  .place {
    grid-column: span 2;
  }

  .why {
    white-space: pre-wrap;
  }

  @media (width < 480px) {
    .place {
      grid-column: auto;
    }
  }
</style>
