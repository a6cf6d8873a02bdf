<!-- The origin of a value: its value and author in each layer, and the actions to change it. -->
<script lang="ts">
  import { ALL, type Leaf, readApplied, type Said, type Target } from '../../api/configuration';
  import { editing, everywhere, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import WaitingHere from '../../configuration/WaitingHere.svelte';
  import WhoMayChange from '../../configuration/WhoMayChange.svelte';
  import { authorOf, visible } from '../../parts/format';
  import Icon from '../../parts/Icon.svelte';
  import State from '../../parts/State.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import ChangeValue from './ChangeValue.svelte';

  interface Props {
    leaf: Leaf;
    application: string;
    document: string;
    target: Target;
  }
  const { leaf, application, document, target }: Props = $props();

  const REPEATED_CHARS_MAX = 80;

  /** The open dialog. Only a restored value has a place and a value of its own. */
  let proposal = $state.raw<{ place: string; value?: string | undefined }>();
  $effect(() => {
    if (router.get('do') === 'change') proposal ??= { place: '' };
  });

  /** Opens or closes the dialog. The address says that it is open, so typed text finds its place again after a reload. */
  function propose(wanted: typeof proposal): void {
    proposal = wanted;
    router.change({ do: wanted?.place === '' ? 'change' : undefined });
  }

  const layers = $derived(leaf.said.toReversed());
  const decisive = $derived(leaf.said.findLast((said) => said.counts));
  const isPresent = $derived(!target.at);
  const place = $derived(target.environment ? `environment/${target.environment}` : (decisive?.layer.place ?? 'defaults'));
  // Users who may read everything may see the effect of a change without making it.
  const may = new May(() => ({ ...editing({ application, document, place }), read: everywhere('read') }));

  /** The text that is stored in the edited layer, or that it inherits. `leaf.value` has resolved references and masks. */
  const stored = $derived.by(() => {
    if (leaf.value === undefined) return undefined;
    const own = leaf.said.findLast(({ layer, path }) => layer.application === application && layer.place === place && path === leaf.path);
    // A layer only adds its own elements to a merged list.
    const isMerged = leaf.said.filter(({ counts }) => counts).length > 1;
    return own?.value || (isMerged ? '[]' : decisive?.value);
  });

  /** The change that set the value contains the value before it. */
  const change = new Resource(() => {
    const id = decisive?.stamp?.change;
    return id && isPresent ? (signal) => readApplied(id, signal) : undefined;
  });
  const before = $derived.by(() => {
    const item = change.data?.items.find(
      ({ layer }) => layer && layer.place === decisive?.layer.place && layer.application === decisive.layer.application && layer.document === decisive.layer.document,
    );
    return item?.differences.find((one) => one.path === decisive?.path);
  });

  /** The value that applies again after restoring: the previous one of the layer, or that of a lower layer. */
  const restored = $derived.by(() => {
    const lower = leaf.said.slice(0, decisive ? leaf.said.indexOf(decisive) : 0).at(-1)?.value;
    const value = before?.before ?? lower;
    return value && value.length <= 24 ? value : 'the previous value';
  });

  /** The document that a reference leads to. */
  const referred = $derived.by(() => {
    const match = /\$\{ref:(?:(?:([^/#}]+)\/)?([^/#}]+))?#([^}]*)\}/.exec(leaf.reference);
    return match && { app: match[1] ?? (application || ALL), doc: match[2] ?? document, path: match[3] ?? '' };
  });

  function meaning(said: Said): string {
    if (said === decisive) return 'in force';
    return said.counts ? 'merged' : 'overridden';
  }

  /** The row above has the whole value in force. */
  function shownValue({ value }: Said): string {
    return value === leaf.value && value.length > REPEATED_CHARS_MAX ? `${visible(value.slice(0, REPEATED_CHARS_MAX))}…` : visible(value) || '(hidden)';
  }

  let isAsking = $state(false);
</script>

<div class="origin">
  {#if leaf.path}<WaitingHere {application} {document} path={leaf.path} />{/if}
  <ol>
    {#each layers as said (`${said.layer.application} ${said.layer.place} ${said.path}`)}
      <li class={{ overridden: !said.counts }}>
        <State tone={said === decisive ? 'good' : 'neutral'}>{meaning(said)}</State>
        <code class="data value">{shownValue(said)}</code>
        <span class="data">
          <span class="tag">{said.layer.place}</span>
          {#if said.layer.application !== application}<span class="muted">of all applications</span>{/if}
        </span>
        <span class="muted data">
          {#if said.stamp}
            {authorOf(said.stamp)}, <When unixMs={said.stamp.unix_ms} />
            {#if said.stamp.change}<a href={router.to('changes', { applied: said.stamp.change })}>why?</a>{/if}
          {/if}
        </span>
      </li>
    {/each}
  </ol>
  {#if change.data?.reason}<p class="data"><span class="muted">Reason:</span> {change.data.reason}</p>{/if}
  {#if leaf.reference && referred}
    <p class="data">
      The value comes from <a href={router.to('documents', { ...referred, env: target.environment })}>{referred.app}/{referred.doc}{referred.path}</a>.
    </p>
  {/if}
  {#if isPresent}
    <div class="row">
      {#if may.is('write', 'propose', 'read')}
        <button class="button" type="button" onclick={() => propose({ place: '' })}>Edit…</button>
      {/if}
      <!-- A hidden value is empty. -->
      {#if before && before.before !== '' && decisive && may.is('write', 'propose')}
        <button class="button" type="button" onclick={() => propose({ place: decisive.layer.place, value: before.before })}>
          Restore {restored}…
        </button>
      {/if}
      <button class="button quiet" type="button" aria-expanded={isAsking} onclick={() => (isAsking = !isAsking)}><Icon name="access" />Who may change it?</button>
    </div>
    {#if isAsking}<div><WhoMayChange layer={{ application, document, place }} /></div>{/if}
  {/if}
</div>

{#if proposal}
  <ChangeValue
    {application}
    {document}
    {target}
    path={proposal.place ? (decisive?.path ?? leaf.path) : leaf.path}
    place={proposal.place || place}
    value={proposal.place ? proposal.value : stored}
    places={leaf.said.map((said) => said.layer.place)}
    isRestored={proposal.place !== ''}
    onclose={() => propose(undefined)}
  />
{/if}

<style>
  .origin {
    display: grid;
    gap: 12px;
    padding-bottom: 12px;
  }

  /* Below the path. */
  .origin > :not(ol),
  li > :global(:first-child) {
    padding-left: 18px;
  }

  ol {
    display: grid;
    gap: 6px;
  }

  /* The columns are those of the table around it. */
  li {
    display: grid;
    grid-template-columns: 36% 26% 19% 19%;
    row-gap: 2px;
  }

  li > * {
    padding-right: 16px;
  }

  .overridden .value {
    color: var(--muted);
    text-decoration: line-through;
  }

  @media (width < 760px) {
    li {
      grid-template-columns: 120px minmax(0, 1fr);
    }
  }
</style>
