<!-- Changes that wait for approval, and applied changes. -->
<script lang="ts">
  import { type Applied, readHistory } from '../../api/configuration';
  import { chosenEnvironment } from '../../api/environment.svelte';
  import { below, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import { concerns, type Pending, PLANS_MAX, readPending, readPlans } from '../../configuration/pending';
  import Timeline from '../../configuration/Timeline.svelte';
  import { command, option } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import { count } from '../../parts/format';
  import Icon from '../../parts/Icon.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import Screen from '../../parts/Screen.svelte';
  import { Settled } from '../../parts/settled.svelte';
  import Tabs from '../../parts/Tabs.svelte';
  import { router } from '../../router.svelte';
  import AppliedChange from './AppliedChange.svelte';
  import Decided from './Decided.svelte';
  import type { Decision } from './decision';
  import Labels from './Labels.svelte';
  import WaitingChange from './WaitingChange.svelte';
  import WaitingList from './WaitingList.svelte';

  const PAGE = 50;
  let limit = $state(PAGE);

  const isHistory = $derived(router.get('view') === 'applied');
  const isLabels = $derived(router.get('view') === 'labels');
  const may = new May(() => ({ label: below('write', 'label'), propose: below('propose', 'label') }));
  const waiting = new Resource(() => readPending, ['changes', 'config']);
  const find = new Settled(() => router.get('find'));
  const environment = chosenEnvironment();
  /** The environment of the page with its parents, unless the user asks for all. As text: equal ones are not read again. */
  const lineage = $derived(router.get('all') ? '' : environment.lineage.join(' '));
  const history = new Resource(() => {
    const [text, names, enough] = [find.value.trim(), lineage, limit];
    return isHistory ? (signal) => readChanges(text, names, enough, signal) : undefined;
  }, ['config']);

  /** The applied changes that concern some environments. Few may do so, so the search ends after ten times as many as are wanted. */
  async function readChanges(text: string, names: string, enough: number, signal: AbortSignal): Promise<{ changes: Applied[]; hasMore: boolean }> {
    const changes: Applied[] = [];
    let before: number | undefined;
    for (let pages = 0; pages < 10 && changes.length < enough && (pages === 0 || before); pages += 1) {
      const page = await readHistory({ text, limit: enough, before }, signal);
      changes.push(...page.filter((one) => !names || concerns(one, names.split(' '))));
      before = page.at(enough - 1)?.revision;
    }
    return { changes, hasMore: !!before };
  }

  const matching = $derived.by(() => {
    const words = find.value.toLowerCase().split(/\s+/);
    return (waiting.data ?? []).filter(({ id, author, author_name: name, reason, ticket }) => words.every((word) => `${id} ${author} ${name} ${reason} ${ticket}`.toLowerCase().includes(word)));
  });
  /** Only the newest changes come with their plans. Those that the filter brings to the top need them, too. */
  const unplanned = $derived(JSON.stringify(matching.slice(0, PLANS_MAX).flatMap((one) => (one.plan ? [] : [one.id]))));
  const plans = new Resource(() => {
    const ids = JSON.parse(unplanned) as string[];
    return ids.length > 0 && !isHistory && !isLabels ? (signal) => readPlans(ids, signal) : undefined;
  }, ['changes', 'config']);
  const found = $derived(
    matching.map((one) => {
      const plan = one.plan ?? plans.data?.get(one.id);
      return plan ? { ...one, plan, items: plan.items } : one;
    }),
  );

  /** The last decision in the list. */
  let decided = $state.raw<{ change: Pending; decision: Decision }>();
  function finish(change: Pending, decision: Decision): void {
    decided = { change, decision };
    waiting.refresh();
  }
</script>

{#if router.get('waiting')}{#key router.get('waiting')}<WaitingChange id={router.get('waiting')} />{/key}
{:else if router.get('applied')}{#key router.get('applied')}<AppliedChange id={router.get('applied')} />{/key}
{:else}
  <Screen title="Changes" command={isLabels ? command('label', 'list') : isHistory ? command('config', 'history', ...option('find', find.value.trim())) : command('change', 'list')}>
    {#snippet actions()}
      {#if isLabels && may.is('label', 'propose')}
        <button class="button" type="button" onclick={() => router.change({ do: 'new' })}><Icon name="plus" />New label</button>
      {/if}
    {/snippet}
    {#snippet tools()}
      <Tabs
        label="Changes"
        tabs={[
          { title: `Waiting${waiting.data?.length ? ` (${count(waiting.data.length)})` : ''}`, address: router.with({ view: undefined }), isCurrent: !isHistory && !isLabels },
          { title: 'Applied', address: router.with({ view: 'applied' }), isCurrent: isHistory },
          { title: 'Labels', address: router.with({ view: 'labels' }), isCurrent: isLabels },
        ]}
      />
    {/snippet}

    {#if isLabels}
      <Labels />
    {:else if isHistory}
      <p class="tools row">
        <Filter name="find" label="Person, reason or document" />
        {#if environment.current}
          <label class="row data">
            <input type="checkbox" checked={!router.get('all')} onchange={(event) => router.change({ all: event.currentTarget.checked ? undefined : 'yes' })} />
            only those that concern {environment.current.name}
          </label>
        {/if}
      </p>
      <Loaded of={history}>
        {#snippet children({ changes, hasMore })}
          {#if changes.length === 0 && lineage}
            <Empty title="No {hasMore ? 'recent ' : ''}change in {router.environment}{find.value ? ` contains “${find.value}”` : ''}">
              <p><a href={router.with({ all: 'yes' })}>Look in all environments</a></p>
            </Empty>
          {:else if changes.length === 0 && find.value}
            <Empty title="No change contains “{find.value}”" />
          {:else if changes.length === 0}
            <Empty of="change" title="Nothing has been changed yet"><p>Every change of the configuration appears here, with its author and reason.</p></Empty>
          {:else}
            <Timeline {changes} />
          {/if}
          {#if hasMore}<button class="button more" type="button" onclick={() => (limit += PAGE)}>Show older changes</button>{/if}
        {/snippet}
      </Loaded>
    {:else}
      {#if decided}{#key decided}<div class="decided"><Decided {...decided} /></div>{/key}{/if}
      <Loaded of={waiting}>
        {#snippet children(changes)}
          {#if changes.length === 0}
            <Empty of="waiting change" title="No change waits for approval">
              <p>Changes of protected environments wait here until other people have approved them.</p>
              <p><a href={router.with({ view: 'applied' })}>Show the applied changes</a></p>
            </Empty>
          {:else}
            {#if changes.length > 10 || router.get('find')}<p class="tools"><Filter name="find" label="Person, reason or ticket" /></p>{/if}
            {#if found.length === 0}<Empty title="No waiting change contains “{find.value}”" />{/if}
            <WaitingList changes={found} ondone={finish} />
          {/if}
        {/snippet}
      </Loaded>
    {/if}
  </Screen>
{/if}

<style>
  .decided {
    margin-bottom: 12px;
  }

  .more {
    margin-top: 16px;
  }
</style>
