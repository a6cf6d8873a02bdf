<!-- One incident: its state, people, timeline, log and open tasks. -->
<script lang="ts">
  import { May, onCall } from '../../api/may.svelte';
  import type { Api } from '../../api/description';
  import { get, path, post, Problem } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import { clock } from '../../parts/clock.svelte';
  import { command } from '../../parts/command';
  import { Fields } from '../../parts/fields.svelte';
  import { personOf } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import ProblemNote from '../../parts/ProblemNote.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { NEXT, ROLES, target, toneOf } from './incident';
  import Timeline from './Timeline.svelte';

  const { number }: { number: number } = $props();

  const address = $derived(path`/v1/incidents/${String(number)}`);
  const found = new Resource(
    () => {
      const wanted = address;
      return (signal) => get<Api['GetIncidentResponse']>(wanted, { signal });
    },
    ['changes', 'config'],
  );
  const form = new Fields((() => `incident ${number}`)(), { note: '', action: '', owner: '', role: ROLES[0] ?? '', person: '' });
  const fields = $derived(form.values);
  const may = new May(() => onCall('incident'));
  const mayAct = $derived(may.is('write', 'apply'));
  let problem = $state.raw<Problem>();
  let isBusy = $state(false);

  /** Changes the incident. Fields that are not given stay as they are. */
  async function update(change: object, done: () => void = () => {}): Promise<void> {
    isBusy = true;
    problem = undefined;
    try {
      await post(address, change);
      done();
      found.refresh();
    } catch (error) {
      problem = Problem.from(error);
    }
    isBusy = false;
  }

  function submit(event: SubmitEvent, change: object, ...written: (keyof typeof fields)[]): void {
    event.preventDefault();
    const sent = { ...fields };
    void update(change, () => {
      // What the user has typed meanwhile stays.
      for (const name of written) if (fields[name] === sent[name]) fields[name] = '';
    });
  }
</script>

<Screen title={found.data?.incident?.title ?? `Incident ${number}`} command={command('incident', 'show', String(number))}>
  {#snippet actions()}
    <a class="button quiet" href={router.to('incidents')}>All incidents</a>
    {#if found.data?.incident && mayAct}
      {#each NEXT[found.data.incident.status] as status (status)}
        <button class="button" type="button" disabled={isBusy} onclick={() => update({ status })}>
          {status === 'open' ? 'Open it again' : `Mark as ${status}`}
        </button>
      {/each}
    {/if}
  {/snippet}

  {#if problem}<ProblemNote {problem} />{/if}
  <Loaded of={found}>
    {#snippet children(data)}
      {#if data.incident}
        {const one = $derived(data.incident)}
        {const acknowledge = $derived(target(one.acknowledge_within_ms, one.started_unix_ms, one.acknowledged_unix_ms, clock.now))}
        {const mitigate = $derived(target(one.mitigate_within_ms, one.started_unix_ms, one.mitigated_unix_ms, clock.now))}
        <div class="stack">
          <dl class="facts">
            <div><dt>Status</dt><dd><State tone={toneOf(one.status)}>{one.status}</State></dd></div>
            <div><dt>Severity</dt><dd>{one.severity} of 5</dd></div>
            <div><dt>Environment</dt><dd class="data">{one.environment || 'not one in particular'}</dd></div>
            <div><dt>Began</dt><dd><When unixMs={one.started_unix_ms} /></dd></div>
            <div><dt>Opened by</dt><dd class="data">{personOf(one.opened_by)}</dd></div>
            {#if acknowledge}<div><dt>Acknowledge</dt><dd><State tone={acknowledge.tone}>{acknowledge.text}</State></dd></div>{/if}
            {#if mitigate}<div><dt>Mitigate</dt><dd><State tone={mitigate.tone}>{mitigate.text}</State></dd></div>{/if}
            {#if one.postmortem}<div><dt>Postmortem</dt><dd>required</dd></div>{/if}
          </dl>

          <section class="form">
            <h2>People</h2>
            <ul>
              {#each one.roles as { role, person }, place (place)}<li class="data"><strong><bdi>{person}</bdi></strong>, {role}</li>
              {:else}<li class="muted">Nobody has a role yet.</li>{/each}
            </ul>
            {#if mayAct}
              <form class="row" onsubmit={(event) => submit(event, { roles: [{ role: fields.role, person: fields.person }] }, 'person')}>
                <select class="input" aria-label="Role" bind:value={fields.role}>{#each ROLES as role (role)}<option>{role}</option>{/each}</select>
                <input class="input" aria-label="Person" placeholder="nobody any more" bind:value={fields.person} spellcheck="false" />
                <button class="button" disabled={isBusy}>Assign</button>
              </form>
            {/if}
          </section>

          <section class="form">
            <h2>Log</h2>
            {#if mayAct}
              <form class="row" onsubmit={(event) => submit(event, { note: fields.note }, 'note')}>
                <input class="input note" aria-label="Note" placeholder="What did you find or do?" bind:value={fields.note} required />
                <button class="button" disabled={isBusy}>Add</button>
              </form>
            {/if}
            <ol>
              {#each data.log.toReversed() as entry, place (place)}
                <li class="data"><span class="muted"><When unixMs={entry.unix_ms} />, <bdi>{personOf(entry.author)}</bdi>:</span> {entry.text}</li>
              {:else}<li class="muted">No entries yet</li>{/each}
            </ol>
          </section>

          <section class="form">
            <h2>To do</h2>
            <ul>
              {#each one.actions as action, place (place)}
                <li class="row">
                  {#if action.done}<State tone="good">done</State>{:else}<State tone="neutral">open</State>{/if}
                  <span class="data">{action.text}{action.owner ? `, ${action.owner}` : ''}{action.due ? `, until ${action.due}` : ''}</span>
                  {#if !action.done && mayAct}
                    <button class="button quiet small" type="button" disabled={isBusy} aria-label="{action.text} is done" onclick={() => update({ finished_actions: [place + 1] })}>Done</button>
                  {/if}
                </li>
              {:else}<li class="muted">Nothing remains to be done.</li>{/each}
            </ul>
            {#if mayAct}
              <form class="row" onsubmit={(event) => submit(event, { new_actions: [{ text: fields.action, owner: fields.owner }] }, 'action', 'owner')}>
                <input class="input note" aria-label="New task" placeholder="What must be done?" bind:value={fields.action} required />
                <input class="input" aria-label="Owner" placeholder="Owner" bind:value={fields.owner} spellcheck="false" />
                <button class="button" disabled={isBusy}>Add</button>
              </form>
            {/if}
          </section>

          <Timeline {number} />
        </div>
      {/if}
    {/snippet}
  </Loaded>
</Screen>

<style>
  .note {
    flex: 1;
    min-width: 160px;
  }

  ol,
  ul {
    display: grid;
    gap: 4px;
  }
</style>
