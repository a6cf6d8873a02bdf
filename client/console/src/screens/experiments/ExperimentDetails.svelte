<!-- One experiment: the quality of its data, and the comparison of its variants. -->
<script lang="ts">
  import type { Api } from '../../api/description';
  import { editing, May } from '../../api/may.svelte';
  import { post } from '../../api/request';
  import { repeat, Resource } from '../../api/resource.svelte';
  import Action from '../../parts/Action.svelte';
  import { command } from '../../parts/command';
  import Loaded from '../../parts/Loaded.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { type Experiment, toneOf } from './experiment';
  import Quality from './Quality.svelte';
  import Results from './Results.svelte';

  const { name }: { name: string } = $props();

  /** Members count events and add them up every few seconds. */
  const PERIOD_MS = 5_000;

  type Status = Api['ExperimentStatusResponse'];
  const found = new Resource(() => (signal) => post<Status>('/v1/experiments/status', { experiment: name }, { signal }), ['config']);
  const experiment = $derived(found.data?.experiment ?? undefined);
  repeat(found, PERIOD_MS, () => experiment?.phase === 'running');
  const may = new May(() => {
    if (!experiment) return undefined;
    const place = `environment/${experiment.definition?.environment ?? ''}`;
    return editing({ application: name.split('/')[0] ?? '', document: 'flags', place });
  });

  type Verb = 'start' | 'stop' | 'decide' | 'remove';
  const ACTIONS: Record<Verb, { title: string; action: string; effect: string }> = {
    start: { title: 'Start this experiment?', action: 'Start', effect: 'The rule of the flag begins to split its users, and events are counted.' },
    stop: { title: 'Stop this experiment?', action: 'Stop', effect: 'The rule is disabled, and no more events are counted. The results stay.' },
    decide: { title: 'Choose a variant', action: 'Choose', effect: 'The rule serves it to all of its users from now on.' },
    remove: { title: 'Remove this experiment?', action: 'Remove', effect: 'Its results are deleted. The rule stays as it is.' },
  };
  const OFFERED: Record<Experiment['phase'], Verb[]> = {
    draft: ['start', 'remove'],
    running: ['decide', 'stop'],
    stopped: ['decide', 'remove'],
    decided: ['remove'],
  };
  const asked = $derived(router.get('do') in ACTIONS ? (router.get('do') as Verb) : undefined);
  let variant = $state('');
  const close = () => router.change({ do: undefined });

  function finish(): void {
    const removed = asked === 'remove';
    close();
    if (removed) router.open(router.to('experiments'));
    else found.refresh();
  }
</script>

<Screen title={name} command={command('experiment', 'status', name)}>
  {#snippet actions()}
    <a class="button quiet" href={router.to('experiments')}>All experiments</a>
    {#if experiment && may.is('write')}
      {#each OFFERED[experiment.phase] as verb (verb)}
        <button class={['button', { danger: verb === 'remove' }]} type="button" onclick={() => router.change({ do: verb })}>{ACTIONS[verb].action}…</button>
      {/each}
    {/if}
  {/snippet}

  <Loaded of={found}>
    {#snippet children(data)}
      {#if data.experiment}
        {const one = $derived(data.experiment)}
        <div class="stack">
          <section class="form">
            <p class="data"><State tone={toneOf(one.phase)}><strong>{one.phase}</strong></State>{one.definition?.hypothesis ? ` ${one.definition.hypothesis}` : ''}</p>
            {#if one.decision}<p class="data"><State tone="good">{one.decision} was chosen</State></p>{/if}
            {#if one.violated_metric}
              <p class="data"><State tone="bad">It was stopped because {one.violating_variant} made {one.violated_metric} worse.</State></p>
            {/if}
            <dl class="facts">
              <div>
                <dt>Flag</dt>
                <dd class="data">
                  <a href={router.to('flags', { app: name.split('/')[0], env: one.definition?.environment, flag: one.definition?.flag })}>{one.definition?.flag}</a>,
                  rule {one.definition?.rule}
                </dd>
              </div>
              <div><dt>Environment</dt><dd class="data">{one.definition?.environment}</dd></div>
              <div><dt>Started</dt><dd>{#if one.started_unix_ms > 0}<When unixMs={one.started_unix_ms} />{:else}not yet{/if}</dd></div>
              {#if one.ended_unix_ms > 0}<div><dt>Ended</dt><dd><When unixMs={one.ended_unix_ms} /></dd></div>{/if}
            </dl>
          </section>
          {#if data.report && one.started_unix_ms > 0}
            <Quality experiment={one} report={data.report} />
            <Results experiment={one} report={data.report} />
          {:else}
            <p class="muted">Results appear after the start.</p>
          {/if}
        </div>
      {/if}
    {/snippet}
  </Loaded>
</Screen>

{#if asked && experiment}
  <Action
    title={ACTIONS[asked].title}
    action={ACTIONS[asked].action}
    isDangerous={asked === 'remove'}
    path="/v1/experiments/{asked}"
    body={asked !== 'decide' ? { experiment: name } : variant ? { experiment: name, variant } : undefined}
    commands={[command('experiment', asked, name, asked === 'decide' ? variant || experiment.definition?.control : undefined)]}
    onclose={close}
    ondone={finish}
  >
    <p>{ACTIONS[asked].effect}</p>
    {#if asked === 'decide'}
      {#if found.data?.report?.mismatch}<p><State tone="bad">The results of the variants are not comparable.</State></p>{/if}
      <label class="field">
        <span>Variant</span>
        <select class="input" bind:value={variant} required>
          <option value="" disabled>choose</option>
          {#each experiment.variants as one (one.name)}<option>{one.name}</option>{/each}
        </select>
      </label>
    {/if}
  </Action>
{/if}
