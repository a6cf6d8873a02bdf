<!-- An applied change with its values, and undoing it. -->
<script lang="ts">
  import { type Edit, nameOf, nextStage, readApplied, readEffect, REVIEWED_ELSEWHERE } from '../../api/configuration';
  import { chosenEnvironment } from '../../api/environment.svelte';
  import { exceptionText, readToReview } from '../../api/exceptions';
  import { below, May, onLayer } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import Bypassed from '../../configuration/Bypassed.svelte';
  import { environmentsOf } from '../../configuration/pending';
  import PlanView from '../../configuration/PlanView.svelte';
  import Review from '../../configuration/Review.svelte';
  import Sentences from '../../configuration/Sentences.svelte';
  import Ticket from '../../configuration/Ticket.svelte';
  import { command } from '../../parts/command';
  import Dialog from '../../parts/Dialog.svelte';
  import Differences from '../../parts/Differences.svelte';
  import { count, identityOf } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import More from '../../parts/More.svelte';
  import Screen from '../../parts/Screen.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import Promote from './Promote.svelte';
  import ReviewException from './ReviewException.svelte';

  const { id }: { id: string } = $props();

  const change = new Resource(() => async (signal) => ({ found: await readApplied(id, signal) }), ['config', 'changes']);
  const found = $derived(change.data?.found);
  const isFound = $derived(!!found);
  const effect = new Resource(() => (isFound ? (signal) => readEffect(id, signal) : undefined));
  const isOpen = $derived(!!found?.exception && !found.review);
  const toReview = new Resource(() => (isOpen ? readToReview : undefined));
  const edits = $derived<Edit[]>([{ revert: id }]);
  const may = new May(() => {
    if (!found) return undefined;
    const layer = found.items[0]?.layer;
    return { rollback: onLayer('rollback', layer), propose: onLayer('propose', layer) };
  });
  const mayLabel = new May(() => ({ write: below('write', 'label'), propose: below('propose', 'label') }));
  const sources = $derived(environmentsOf(found?.items ?? []));
  const mayPromote = new May(() => ({ write: below('write', 'environment'), propose: below('propose', 'environment') }));
  const environment = chosenEnvironment();
  const hasNextStage = $derived(sources.some((name) => nextStage(environment.all ?? [], name)));
  let shown = $state(50);
  /** Without values: it becomes part of suggested reasons, which more people may read. */
  const title = $derived(found?.reason || `Change ${id}`);
  const close = () => router.change({ do: undefined });
  const isReverting = $derived(router.get('do') === 'undo');
</script>

<Screen {title} command={command('change', 'show', id)}>
  {#snippet actions()}
    {#if sources.length > 0 && mayPromote.is('write', 'propose')}
      <button class={['button', { primary: hasNextStage }]} type="button" onclick={() => router.change({ do: 'promote' })}>Promote…</button>
    {/if}
    {#if found && mayLabel.is('write', 'propose')}
      <a class="button" href={router.to('changes', { view: 'labels', do: 'new', revision: String(found.revision) })}>Label this revision…</a>
    {/if}
    {#if found && may.is('rollback', 'propose')}
      <button class={['button', { primary: !hasNextStage && !isOpen }]} type="button" onclick={() => router.change({ do: 'undo' })}>Undo this change…</button>
    {/if}
  {/snippet}

  <Loaded of={change}>
    {#snippet children()}
      {#if found}
        <div class="stack">
          <section aria-label="Effect">
            <!-- The effect of an old change may no longer be known, but its description is. -->
            {#if effect.problem}<Sentences of={found.description} isLarge />{/if}
            {#if effect.problem?.status === 403}
              <p class="muted">You may not read the values of this change.</p>
            {:else}
              <Loaded of={effect}>
                {#snippet children(plan)}<PlanView {plan} isWhole={isOpen} isBrief />{/snippet}
              </Loaded>
            {/if}
          </section>
          <dl class="facts">
            <div><dt>Name</dt><dd class="data">{id}</dd></div>
            <div><dt>Author</dt><dd class="data">{identityOf(found.author_name || found.author)}</dd></div>
            <div><dt>Applied</dt><dd class="data"><When unixMs={found.unix_ms} />{found.applied_by ? ` by ${identityOf(found.applied_by_name || found.applied_by)}` : ''}</dd></div>
            <div><dt>Revision</dt><dd>{count(found.revision)}</dd></div>
            <div><dt>Approved by</dt><dd class="data">{found.approvals.map((approval) => identityOf(approval.who_name || approval.who)).join(', ') || (found.exception === REVIEWED_ELSEWHERE ? 'a review elsewhere' : 'nobody')}</dd></div>
            {#if found.exception && found.exception !== REVIEWED_ELSEWHERE}
              <div><dt>Bypass</dt><dd>{exceptionText(found.exception)}</dd></div>
              <div>
                <dt>Reviewed by</dt>
                <dd class="data">
                  {#if found.review}<bdi>{identityOf(found.review.who_name || found.review.who)}</bdi>, <When unixMs={found.review.unix_ms} />{found.review.text ? `: ${found.review.text}` : ''}{:else if found.exception === 'forecast-scaling'}not needed{:else}nobody yet{/if}
                </dd>
              </div>
            {/if}
            {#if found.ticket}<div><dt>Ticket</dt><dd><Ticket ticket={found.ticket} /></dd></div>{/if}
          </dl>
          <Bypassed change={found} />
          {#if isOpen && effect.data && toReview.data?.some((one) => one.id === id)}<ReviewException {id} ondone={() => change.refresh()} />{/if}
          <details class="folded">
            <summary>Edits by layer</summary>
            <div class="stack">
              {#each found.items.slice(0, shown) as item, place (place)}
                <section class="form">
                  <h3 class="data">
                    {#if item.layer}
                      <a href={router.to('documents', { app: item.layer.application || '*', doc: item.layer.document })}>{nameOf(item.layer)}</a>
                      <span class="tag">{item.layer.place}</span>
                    {:else}{item.what}{/if}
                  </h3>
                  <Differences of={item.differences} />
                </section>
              {/each}
              <More bind:shown all={found.items.length} of="edits" />
            </div>
          </details>
        </div>
      {:else}
        <p class="muted">This change is not known. The history may have been shortened.</p>
      {/if}
    {/snippet}
  </Loaded>
</Screen>

{#if router.get('do') === 'promote' && sources.length > 0}
  <Promote {id} {title} items={found?.items ?? []} parts={effect.data?.promotable} problem={effect.problem} onclose={close} />
{:else if isReverting}
  <Dialog title="Undo “{title}”" onclose={close} wide>
    <div class="form">
      <p class="muted">This sets the values back that the change has set. Values that others have changed since then stay.</p>
      <Review {edits} name="undo {id}" suggestion="Undo {title}" oncancel={close} />
    </div>
  </Dialog>
{/if}
