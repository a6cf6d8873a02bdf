<!-- One alert: what is wrong, who takes care of it, and who is notified. -->
<script lang="ts">
  import type { Api } from '../../api/description';
  import { May, on } from '../../api/may.svelte';
  import { get, path } from '../../api/request';
  import { repeat, Resource } from '../../api/resource.svelte';
  import Action from '../../parts/Action.svelte';
  import { command } from '../../parts/command';
  import { personOf } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { isLink, matchersOf, summaryOf, toneOf } from './alert';
  import NewSilence from './NewSilence.svelte';

  const { id }: { id: string } = $props();

  const PERIOD_MS = 5_000;

  type Details = Api['ShowAlertResponse'];
  const found = new Resource(() => (signal) => get<Details>(path`/v1/alerts/${id}`, { signal }), ['config', 'changes']);
  repeat(found, PERIOD_MS);
  const alert = $derived(found.data?.alert ?? undefined);
  const may = new May(() => ({ write: on('write', `alert/${alert?.application ?? ''}`) }));

  const close = () => router.change({ do: undefined });
  let minutes = $state<number>();
  const remind = $derived(minutes ? { remind_after_seconds: minutes * 60 } : {});
</script>

<Screen title={alert ? summaryOf(alert) : 'Alert'} command={command('alert', 'show', id)}>
  {#snippet actions()}
    <a class="button quiet" href={router.to('alerts')}>All alerts</a>
    {#if alert && alert.state !== 'resolved' && may.is('write')}
      {#if !alert.acknowledged_by}
        <button class="button primary" type="button" onclick={() => router.change({ do: 'acknowledge' })}>I take care of it…</button>
      {/if}
      <button class="button" type="button" onclick={() => router.change({ do: 'silence' })}>Silence…</button>
    {/if}
  {/snippet}

  <Loaded of={found}>
    {#snippet children(data)}
      {#if data.alert}
        {const one = $derived(data.alert)}
        <div class="stack">
          <section class="form">
            <p><State tone={toneOf(one.state)}><strong>{one.state}</strong></State> <span class="data">{one.severity}</span></p>
            <dl class="facts">
              <div><dt>Owner</dt><dd class="data">{personOf(one.acknowledged_by) || 'nobody yet'}</dd></div>
              <div><dt>Since</dt><dd><When unixMs={one.active_unix_ms} /></dd></div>
              {#if one.resolved_unix_ms > 0}<div><dt>Resolved</dt><dd><When unixMs={one.resolved_unix_ms} /></dd></div>{/if}
              {#if one.value}<div><dt>Value</dt><dd class="data">{one.value}</dd></div>{/if}
              <div>
                <dt>Next escalation</dt>
                <dd>{#if one.next_step_unix_ms > 0}<When unixMs={one.next_step_unix_ms} />{:else}none{/if}</dd>
              </div>
              {#if one.remind_unix_ms > 0}<div><dt>Escalates again</dt><dd><When unixMs={one.remind_unix_ms} /></dd></div>{/if}
              {#if one.silence}<div><dt>Silence</dt><dd><a href={router.to('alerts', { view: 'silences' })}>{one.silence.slice(0, 12)}</a></dd></div>{/if}
            </dl>
          </section>
          <section class="form">
            <h2>What to know</h2>
            <dl class="texts">
              {#each Object.entries(one.annotations) as [name, text] (name)}
                <div>
                  <dt class="data">{name}</dt>
                  <dd class="data">{#if isLink(text)}<a href={text} rel="noreferrer" target="_blank">{text}</a>{:else}{text}{/if}</dd>
                </div>
              {/each}
            </dl>
            {#if Object.keys(one.annotations).length === 0}<p class="muted">The rule has no texts.</p>{/if}
          </section>
          <section class="form">
            <h2>Labels</h2>
            <p class="row">{#each Object.entries(one.labels) as [name, value] (name)}<span class="tag data">{name}={value}</span>{/each}</p>
          </section>
          <section class="form">
            <h2>Notifications</h2>
            <p class="data">To {data.receivers.join(', ') || 'nobody: no route matches'}{one.escalated_to.length > 0 ? `; escalated to ${one.escalated_to.join(', ')}` : ''}</p>
            {#each data.undelivered as one (one.id)}
              <p class="data"><State tone="bad">not delivered to {one.receiver}: {one.problem || 'no attempt yet'}</State></p>
            {/each}
          </section>
        </div>
      {/if}
    {/snippet}
  </Loaded>
</Screen>

{#if router.get('do') === 'acknowledge'}
  <Action
    title="Take care of this alert?"
    action="I take care of it"
    path={`${path`/v1/alerts/${id}`}/acknowledge`}
    body={remind}
    commands={[command('alert', 'acknowledge', id, ...(minutes ? ['--remind-after', `${minutes}m`] : []))]}
    onclose={close}
    ondone={() => (close(), found.refresh())}
  >
    <p>The escalation ends, and others see that you are responsible.</p>
    <label class="field">
      <span>Escalate again if it is still firing after, in minutes</span>
      <input class="input" type="number" min="1" bind:value={minutes} placeholder="never" />
    </label>
  </Action>
{:else if router.get('do') === 'silence' && alert}
  <NewSilence application={alert.application} matchers={matchersOf(alert)} onclose={() => (close(), found.refresh())} />
{/if}

<style>
  .texts {
    display: grid;
    gap: 8px;
  }

  .texts dt {
    color: var(--muted);
    font-size: 12px;
  }
</style>
