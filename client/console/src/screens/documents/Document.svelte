<!-- One document, for an environment, a region and labels, at a point in time. -->
<script lang="ts">
  import { ALL, readApplications, readEnvironments, readLayers, type Target } from '../../api/configuration';
  import { editing, May, onLayer } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import CodeDialog from '../../configuration/code/CodeDialog.svelte';
  import TransferDialog from '../../configuration/TransferDialog.svelte';
  import WaitingHere from '../../configuration/WaitingHere.svelte';
  import { command, option, targetOptions } from '../../parts/command';
  import Icon from '../../parts/Icon.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import Tabs from '../../parts/Tabs.svelte';
  import { router } from '../../router.svelte';
  import AddValue from './AddValue.svelte';
  import Compare from './Compare.svelte';
  import Download from './Download.svelte';
  import EditLayer from './EditLayer.svelte';
  import History from './History.svelte';
  import Layers from './Layers.svelte';
  import Masked from './Masked.svelte';
  import Values from './Values.svelte';

  const { application, document }: { application: string; document: string } = $props();

  const VIEWS = { '': 'Values', layers: 'Layers', edit: 'Edit', history: 'History', compare: 'Compare' };
  /** Only an application has effective values. */
  const VIEWS_OF_ALL = { edit: 'Content', history: 'History' };
  /** Applications that are named on the screen. */
  const READERS_MAX = 10;

  const name = $derived(`${application || ALL}/${document}`);
  const view = $derived(router.get('view') || (application ? '' : 'edit'));
  const environment = $derived(router.get('env') || undefined);
  const region = $derived(router.get('region') || undefined);
  const label = $derived(router.get('labels') || undefined);
  const at = $derived(router.get('at') || undefined);
  // Other parts of the address can change without reading the document again.
  const target = $derived<Target>({ environment, region, labels: label, at });

  const environments = new Resource(() => readEnvironments, ['config']);
  const layers = new Resource(() => {
    const [app, doc] = [application, document];
    return async (signal) => {
      const all = await readLayers(app, signal);
      return all.filter(({ layer }) => layer.document === doc).map(({ layer }) => layer.place);
    };
  }, ['config']);
  const readers = new Resource(() => (application ? undefined : readApplications), ['config']);
  const namesOf = (kind: string) =>
    [...new Set(layers.data ?? [])].filter((place) => place.startsWith(`${kind}/`)).map((place) => place.slice(kind.length + 1));
  const regions = $derived([...new Set([...namesOf('region'), ...(target.region ? [target.region] : [])])]);
  const labels = $derived([...new Set([...namesOf('labels'), ...(target.labels ? [target.labels] : [])])]);
  const chosen = $derived(environments.data?.find((one) => one.name === target.environment));

  const options = $derived([...targetOptions(target), ...option('at', target.at ?? '')]);
  const place = $derived(router.get('place') || (target.environment ? `environment/${target.environment}` : ''));
  const effective = $derived({ application, document, place: environment ? `environment/${environment}` : 'defaults' });
  const may = new May(() => ({ ...editing({ application, document, place: place || 'defaults' }), read: onLayer('read', effective), masked: onLayer('read_masked', effective) }));
  const isMasked = $derived(!view && !region && !label && may.isForbidden('read') && may.is('masked'));
  const views = $derived(application ? Object.entries(VIEWS).filter(([key]) => key !== 'edit' || may.is('write', 'propose')) : Object.entries(VIEWS_OF_ALL));
  const shownCommand = $derived.by(() => {
    if (view === 'edit') return command('config', 'edit', name, ...placeOption(place));
    if (view === 'history') return command('config', 'history', name);
    if (view === 'compare') return command('config', 'diff', name, ...options, '--against', router.get('with'));
    if (isMasked) return command('config', 'get', name, ...options, '--masked');
    return command('config', 'explain', name, ...options);
  });

  function closeTransfer(renamed: string | undefined): void {
    const [app, doc] = renamed?.split('/') ?? [];
    if (doc) router.open(router.to('documents', { app, doc }));
    else router.change({ do: undefined });
  }

  /** `environment/prod` as an option of the command line. */
  function placeOption(place: string): string[] {
    const [kind = '', ...rest] = place.split('/');
    return rest.length > 0 ? option(kind === 'environment' ? 'env' : kind, rest.join('/')) : [];
  }
</script>

<Screen title={name} command={shownCommand}>
  {#snippet actions()}
    {#if !view && !target.at && may.is('write', 'propose')}
      <button class="button primary" type="button" onclick={() => router.change({ do: 'add' })}><Icon name="plus" />Add a value</button>
    {/if}
    <button class="button" type="button" onclick={() => router.change({ do: 'download' })}>Download…</button>
    {#if !view && document !== 'flags'}<a class="button" href={router.with({ do: 'code' })}>Use in code…</a>{/if}
    {#if (!view || !application) && may.is('write', 'propose')}
      <a class="button" href={router.with({ do: 'duplicate' })}>Copy…</a>
      <a class="button" href={router.with({ do: 'rename' })}>Rename…</a>
    {/if}
  {/snippet}
  {#snippet tools()}
    <div class="tools">
      <div class="row">
        <span class="data">
          {#if application}<span class="muted">Of</span> <a href={router.to('applications', { app: application })}>{application}</a> <span class="muted">in</span>{:else}<span class="muted">In</span>{/if}
          <strong>{target.environment ?? 'the defaults'}</strong>
        </span>
        {#if regions.length > 0}
          <label>
            <span class="muted">Region</span>
            <select class="input" value={router.get('region')} onchange={(event) => router.open(router.with({ region: event.currentTarget.value }))}>
              <option value="">none</option>
              {#each regions as one (one)}<option>{one}</option>{/each}
            </select>
          </label>
        {/if}
        {#if labels.length > 0}
          <label>
            <span class="muted">Labels</span>
            <select class="input" value={router.get('labels')} onchange={(event) => router.open(router.with({ labels: event.currentTarget.value }))}>
              <option value="">none</option>
              {#each labels as one (one)}<option>{one}</option>{/each}
            </select>
          </label>
        {/if}
        {#if (chosen?.state?.approvals ?? 0) > 0}
          <State tone="neutral">protected: {chosen?.state?.approvals} approval{chosen?.state?.approvals === 1 ? '' : 's'} needed</State>
        {/if}
        {#if target.at}
          <State tone="pending">as it was at {target.at}</State>
          <a href={router.with({ at: undefined })}>Show the present</a>
        {/if}
      </div>
      <Tabs
        label="Views"
        tabs={views.map(([key, title]) => ({ title, address: router.with({ view: key }), isCurrent: key === view }))}
      />
    </div>
  {/snippet}

  <WaitingHere {application} {document} />
  {#if readers.data?.length}
    <p class="readers data">
      <span class="muted">All applications have these values. What applies in</span>
      {#each readers.data.slice(0, READERS_MAX) as one (one.name)}<a href={router.to('documents', { app: one.name, doc: document, env: environment })}>{one.name}</a>{/each}
      {#if readers.data.length > READERS_MAX}<span class="muted">and {readers.data.length - READERS_MAX} more</span>{/if}
    </p>
  {/if}
  {#if view === 'layers'}<Layers {application} {document} {target} />
  {:else if view === 'edit'}<EditLayer {application} {document} environments={environments.data ?? []} used={layers.data ?? []} />
  {:else if view === 'history'}<History {application} {document} {target} />
  {:else if view === 'compare'}<Compare {application} {document} {target} environments={environments.data ?? []} />
  {:else if isMasked}<Masked {application} {document} {target} />
  {:else}<Values {application} {document} {target} others={target.environment ? [] : namesOf('environment')} />{/if}
</Screen>

{#if router.get('do') === 'add'}
  <AddValue {application} {document} onclose={() => router.change({ do: undefined })} />
{:else if router.get('do') === 'code'}
  <CodeDialog {application} subject={{ document }} onclose={() => router.change({ do: undefined })} />
{:else if router.get('do') === 'duplicate' || router.get('do') === 'rename'}
  <TransferDialog kind="document" from={name} isRenaming={router.get('do') === 'rename'} onclose={closeTransfer} />
{:else if router.get('do') === 'download'}
  <Download {application} {document} {target} places={[...new Set(layers.data ?? [])]} onclose={() => router.change({ do: undefined })} />
{/if}

<style>
  .readers {
    display: flex;
    flex-wrap: wrap;
    gap: 4px 12px;
    margin-bottom: 16px;
  }

  .tools {
    display: grid;
    gap: 12px;
  }

  label {
    display: inline-flex;
    align-items: center;
    gap: 8px;
  }

  .input {
    max-width: 200px;
  }
</style>
