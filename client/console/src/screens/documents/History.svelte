<!-- The changes of a document, the differences between any two revisions, and restoring one. -->
<script lang="ts">
  import { ALL, type Applied, readTimeline, type Target } from '../../api/configuration';
  import { below, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import Comparison from '../../configuration/Comparison.svelte';
  import Rollback from '../../configuration/Rollback.svelte';
  import Timeline from '../../configuration/Timeline.svelte';
  import Empty from '../../parts/Empty.svelte';
  import { count } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import { shortcuts } from '../../parts/shortcuts.svelte';
  import { router } from '../../router.svelte';

  interface Props {
    application: string;
    document: string;
    target: Target;
  }
  const { application, document, target }: Props = $props();

  const PAGE = 50;
  let limit = $state(PAGE);
  /** The revision to go back to, if the dialog is open. */
  const back = $derived(Number(router.get('back')) || 0);
  const goBack = (revision: number) => router.change({ back: revision > 0 ? String(revision) : undefined });

  const history = new Resource(() => {
    const [query, enough] = [{ application, document }, limit];
    return (signal) => readTimeline(query, enough, signal);
  }, ['config']);

  const newest = $derived(history.data?.changes[0]?.revision ?? 0);
  /** By default, the last change is shown. */
  const to = $derived(Number(router.get('to')) || newest);
  const from = $derived(Number(router.get('from')) || (history.data?.changes.find((change) => change.revision < to)?.revision ?? 0));

  // Which layers differ is only known from the plan.
  const may = new May(() => ({ rollback: below('rollback'), propose: below('propose') }));

  const point = (revision: number): Target => ({ ...target, at: String(revision) });

  /** Moves both points to the next older or newer change. */
  function press(event: KeyboardEvent): void {
    const letter = shortcuts.letter(event);
    const changes = history.data?.changes ?? [];
    const place = changes.findIndex((change) => change.revision === to);
    const moved: Applied | undefined = letter === '[' ? changes[place + 1] : letter === ']' ? changes[place - 1] : undefined;
    if (letter === 'r' && from > 0 && may.is('rollback', 'propose')) goBack(from);
    else if (moved) router.change({ to: String(moved.revision), from: undefined });
    else return;
    event.preventDefault();
  }
</script>

<svelte:window onkeydown={press} />

<Loaded of={history}>
  {#snippet children({ changes, hasMore })}
    {#if changes.length === 0 && !hasMore}
      <Empty of="change" title="No changes are known"><p>The history may have been shortened; labelled revisions are always kept.</p></Empty>
    {:else}
      <div class="columns">
        <div>
          <p class="muted">Choose two points to compare them.</p>
          <Timeline {changes}>
            {#snippet before(change)}
              <span class="points">
                <input
                  type="radio"
                  name="from"
                  aria-label="Compare from revision {change.revision}"
                  checked={change.revision === from}
                  disabled={change.revision >= to}
                  onchange={() => router.change({ from: String(change.revision), to: String(to) })}
                />
                <input
                  type="radio"
                  name="to"
                  aria-label="Compare to revision {change.revision}"
                  checked={change.revision === to}
                  disabled={change.revision <= from}
                  onchange={() => router.change({ from: String(from), to: String(change.revision) })}
                />
              </span>
            {/snippet}
            {#snippet after(change)}
              {#if change.revision < newest && may.is('rollback', 'propose')}
                <button class="button small" type="button" onclick={() => goBack(change.revision)}>Back to here…</button>
              {/if}
            {/snippet}
          </Timeline>
          {#if hasMore}
            <button class="button" type="button" onclick={() => (limit += PAGE)}>Show older changes</button>
          {/if}
        </div>
        <section class="differences">
          {#if from > 0}
            <h2>Revision {count(from)} to {count(to)}</h2>
            <Comparison {application} {document} before={point(from)} after={point(to)} />
          {:else}
            <h2>First revision</h2>
            <p class="muted">There is no earlier point to compare with.</p>
          {/if}
        </section>
      </div>
    {/if}
  {/snippet}
</Loaded>

{#if back > 0}
  <Rollback
    title="Back to revision {count(back)}"
    revision={back}
    suggestion="Back to revision {back}"
    part="{application || ALL}/{document}"
    onclose={() => goBack(0)}
    ondone={() => router.change({ from: undefined, to: undefined })}
  />
{/if}

<style>
  .columns {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(380px, 100%), 1fr));
    gap: 24px 40px;
  }

  .points {
    display: flex;
    gap: 4px;
    padding-top: 2px;
  }

  .differences {
    display: grid;
    gap: 12px;
    align-content: start;
  }
</style>
