<!-- Running instances, compared with the declared configuration. -->
<script lang="ts">
  import type { Api } from '../../api/description';
  import { type Instance, readAllInstances } from '../../api/instances';
  import { get } from '../../api/request';
  import { repeat, Resource } from '../../api/resource.svelte';
  import { command, option } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import { count, duration, plural } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import More from '../../parts/More.svelte';
  import Screen from '../../parts/Screen.svelte';
  import { Settled } from '../../parts/settled.svelte';
  import State, { type Tone } from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import { router } from '../../router.svelte';

  type Page = Api['ListInstancesResponse'];

  const TONES: Record<string, Tone> = { current: 'good', default: 'neutral', updating: 'neutral', outdated: 'warning', silent: 'warning', edited: 'warning' };
  const STATES = ['drift', 'current', 'default', 'updating', 'outdated', 'rejected', 'failed', 'edited', 'no-environment', 'silent'];
  const PAGE = 500;
  /** Reports arrive without an event. */
  const POLL_MS = 5_000;
  /** Counting needs a request for each thousand instances. */
  const COUNT_MS = 30_000;

  let shown = $state(100);
  const application = $derived(router.get('app'));
  const filter = $derived(router.get('state'));
  const after = $derived(router.get('after'));
  const typed = new Settled(() => router.get('instance').trim());
  /** Instances whose names contain the text. */
  const pattern = $derived(typed.value && `*${typed.value}*`);
  /** The environment of the page, unless the user asks for all. */
  const environment = $derived(router.get('all') ? '' : router.environment);
  const page = new Resource(() => {
    const query = { application, instance: pattern, state: filter, after, environment, limit: PAGE };
    return (signal) => get<Page>('/v1/instances', { query, signal });
  }, ['config']);
  repeat(page, POLL_MS);
  /** Those that need attention come first, also if they are on a later page. */
  const deviating = new Resource(() => {
    const query = { application, instance: pattern, state: 'drift', environment, limit: PAGE };
    return filter || after ? undefined : (signal) => get<Page>('/v1/instances', { query, signal });
  }, ['config']);
  repeat(deviating, POLL_MS, () => !filter && !after);
  const nameOf = ({ application: app, instance }: Instance) => `${app}/${instance}`;
  function sorted(instances: readonly Instance[]): Instance[] {
    const here = new Map(instances.map((one) => [nameOf(one), one]));
    const first = (deviating.data?.instances ?? []).map((one) => here.get(nameOf(one)) ?? one);
    return [...new Set([...first, ...instances])];
  }

  /** The first page is not enough to count them. A search by name is paged by the server, and not counted. */
  const isPaged = $derived(!!page.data?.next && !filter && !after && !pattern);
  const counted = new Resource(() => {
    const query = { application, environment };
    return isPaged ? (signal) => readAllInstances(query, signal) : undefined;
  });
  repeat(counted, COUNT_MS, () => isPaged);

  interface Summary {
    name: string;
    current: number;
    /** Without silent ones: what they use is unknown. */
    all: number;
    silent: number;
  }
  const ratio = ({ current, all }: Summary) => (all === 0 ? 0 : current / all);
  /** For each document and environment: how many instances use the declared content. */
  const summaries = $derived.by(() => {
    const found = new Map<string, Summary>();
    for (const instance of counted.data ?? page.data?.instances ?? []) {
      for (const one of instance.documents) {
        const name = `${instance.application}/${one.document}${one.environment ? ` in ${one.environment}` : ''}`;
        const summary = found.get(name) ?? { name, current: 0, all: 0, silent: 0 };
        if (one.state === 'silent') summary.silent += 1;
        else summary.all += 1;
        if (one.state === 'current' || one.state === 'default') summary.current += 1;
        found.set(name, summary);
      }
    }
    return [...found.values()].sort((a, b) => ratio(a) - ratio(b) || a.name.localeCompare(b.name));
  });
</script>

<Screen title="Instances" command={command('instances', 'list', application || undefined, ...option('name', pattern), ...option('state', filter))}>
  {#snippet tools()}
    <div class="row">
      <Filter name="instance" label="Name of the instance" others={{ after: undefined }} />
      <Filter name="app" label="Application" placeholder="All applications" isExact others={{ after: undefined }} />
      <select class="input" aria-label="State" value={filter} onchange={(event) => router.change({ state: event.currentTarget.value, after: undefined })}>
        <option value="">all states</option>
        {#each STATES as one (one)}<option>{one}</option>{/each}
      </select>
      {#if router.environment}
        <label class="row">
          <input type="checkbox" checked={!!router.get('all')} onchange={(event) => router.change({ all: event.currentTarget.checked ? 'yes' : undefined, after: undefined })} />
          all environments
        </label>
      {/if}
    </div>
  {/snippet}

  <Loaded of={page}>
    {#snippet children(data)}
      {const rows = $derived(sorted(data.instances))}
      {#if data.instances.length === 0 && data.unreported_count === 0 && !data.next}
        <Empty of="instance"
          title={application || filter || pattern ? 'No instance matches' : `No instance uses a document${environment ? ` in ${environment}` : ''}`}
          command={command('run', 'checkout/limits', '--restart-on-change', '--', 'env')}
        >
          <p>Services with live values, <code>meridian run</code> and <code>meridian agent</code> report here what they use.</p>
        </Empty>
      {:else}
        <div class="stack">
          {#if !after && !filter}
            <ul class="summaries">
              {#each summaries.slice(0, 12) as one (one.name)}
                <li>
                  <State tone={one.current === one.all && one.silent === 0 ? 'good' : 'warning'}>
                    {#if one.all > 0}{count(one.current)} of {plural(one.all, 'instance')} {one.all === 1 ? 'uses' : 'use'} the declared values{one.silent > 0 ? `, ${count(one.silent)} silent` : ''}
                    {:else}{plural(one.silent, 'instance')} {one.silent === 1 ? 'is' : 'are'} silent{/if}
                  </State>
                  <span class="data">{one.name}</span>
                </li>
              {/each}
              {#if summaries.length > 12}<li class="muted">and {plural(summaries.length - 12, 'more document')}</li>{/if}
              {#if data.next && data.instances.length > 0 && !counted.data}<li class="muted">These are the first {count(data.instances.length)} instances. {isPaged && !counted.problem ? 'Counting the others…' : 'There are others.'}</li>{/if}
            </ul>
          {/if}
          {#if data.unheard.length > 0}
            <p><State tone="warning">No answer from {data.unheard.join(', ')}: instances may be missing</State></p>
          {/if}
          {#if data.instances.length > 0}
            <Table>
              <table>
                <thead><tr><th>Instance</th><th>Document</th><th>State</th><th class="number">Uses</th><th class="number">Declared</th><th class="number">Last report</th></tr></thead>
                <tbody>
                  {#each rows.slice(0, shown) as instance (nameOf(instance))}
                    {#each instance.documents as one, place (place)}
                      <tr>
                        <td class="data">
                          {#if place === 0}<span class="strong">{instance.instance}</span><div class="muted">{instance.who} {instance.address}</div>{/if}
                        </td>
                        <td class="data">
                          <a href={router.to('documents', { app: instance.application, doc: one.document, env: one.environment })}>{instance.application}/{one.document}</a>
                          <span class="muted">{[one.environment, one.region, one.labels].filter(Boolean).join(', ')}</span>
                        </td>
                        <td class="data">
                          <State tone={TONES[one.state] ?? 'bad'}>{one.state}</State>
                          {#if one.place}<div class="muted">{one.place}</div>{/if}
                          {#if one.exception}<div class="muted">exception: {one.exception}</div>{/if}
                        </td>
                        <td class="number">{one.revision || 'nothing'}</td>
                        <td class="number">{one.declared_revision || 'nothing'}</td>
                        <td class="number">{duration(instance.age_ms / 1000)} ago</td>
                      </tr>
                    {/each}
                  {/each}
                </tbody>
              </table>
            </Table>
            <More bind:shown all={rows.length} of="instances" />
          {:else if data.next}
            <p class="muted">No instance on this page matches. There are others.</p>
          {/if}
          {#if data.next}<p><a class="button" href={router.with({ after: data.next })}>More instances</a></p>{/if}
          {#if data.unreported_count > 0}
            <section class="form">
              <h2>{plural(data.unreported_count, 'client')} without reports</h2>
              <p class="muted">They follow documents, but do not say what they use. Newer clients report it.</p>
              <ul>
                {#each data.unreported as one, place (place)}
                  <li class="data">{one.who} {one.address} <span class="muted">follows {one.application}/{one.document}{one.environment ? ` in ${one.environment}` : ''}</span></li>
                {/each}
              </ul>
            </section>
          {/if}
        </div>
      {/if}
    {/snippet}
  </Loaded>
</Screen>

<style>
  .summaries {
    display: grid;
    gap: 4px;
  }

  .summaries li {
    display: flex;
    flex-wrap: wrap;
    gap: 0 8px;
  }
</style>
