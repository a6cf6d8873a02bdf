<!-- Edits the file of one layer. The plan beside the text shows what would change; nothing is written before it is applied. -->
<script lang="ts">
  import { type Edit, type Environment, type Layer, type Plan, readApplications } from '../../api/configuration';
  import type { Problem } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import { creating, isNew } from '../../configuration/application';
  import Done, { type Result } from '../../configuration/Done.svelte';
  import Review from '../../configuration/Review.svelte';
  import Editor from '../../editor/Editor.svelte';
  import type { Mark } from '../../editor/text';
  import { draftKey, keepDraft, readDraft } from '../../parts/draft';
  import Lines from '../../parts/Lines.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import State from '../../parts/State.svelte';
  import { router } from '../../router.svelte';
  import { type Content, type Draft, draftName, FORMATS, formatOf, readContent, readSchema } from './layer';

  interface Props {
    application: string;
    document: string;
    environments: Environment[];
    /** Places that have content. */
    used: string[];
  }
  const { application, document, environments, used }: Props = $props();

  const place = $derived(router.get('place') || (router.get('env') ? `environment/${router.get('env')}` : 'defaults'));
  /** Without one, the layer is shown as it was written. */
  const wanted = $derived(formatOf(router.get('format')));
  const layer = $derived<Layer>({ application, document, place });
  const places = $derived([...new Set(['defaults', ...used, ...environments.map((one) => `environment/${one.name}`), place])]);
  const key = $derived(draftKey('layer', draftName(layer, wanted ?? 'yaml')));

  const content = new Resource(() => {
    const [which, format, of] = [layer, wanted, `${key} ${wanted}`];
    return async (signal) => ({ ...(await readContent(which, format, signal)), of });
  }, ['config']);
  /** Not the content of the layer that was selected before. */
  const current = $derived<Content | undefined>(content.data?.of === `${key} ${wanted}` ? content.data : undefined);
  const applications = new Resource(() => readApplications, ['config']);
  const schema = new Resource(() => {
    const which = layer;
    return (signal) => readSchema(which, signal);
  }, ['config']);

  let text = $state('');
  /** The content that the text began with. */
  let base = $state.raw<Content>();
  let plan = $state.raw<Plan>();
  let problem = $state.raw<Problem>();
  /** The content before the user's own change, until the new one arrives. */
  let replaced = $state.raw<Content>();
  let result = $state.raw<Result>();
  let review = $state<HTMLElement>();

  // Another layer was selected: continue its draft, if there is one.
  $effect(() => {
    const draft = readDraft<Draft>(key);
    text = draft?.text ?? '';
    base = draft?.base;
    plan = undefined;
    problem = undefined;
    result = undefined;
  });

  // The content arrived or has changed. A text that the user has changed stays.
  $effect(() => {
    if (!current || current === replaced || (base && text !== base.text)) return;
    base = current;
    text = current.text;
  });

  const format = $derived(base?.format ?? wanted ?? 'yaml');
  const isChanged = $derived(base !== undefined && text !== base.text);
  const moved = $derived(isChanged && current && current.revision !== base?.revision ? current : undefined);

  /** Whether the draft would survive a reload of the page. */
  let isKept = $state(true);
  $effect(() => {
    isKept = keepDraft(key, isChanged ? { text, base } : undefined);
  });

  /** The first syntax error of the text. */
  const fault = $derived.by((): Mark | undefined => {
    const [line, column] = ['line', 'column'].map((name) => problem?.details?.[name]?.[0]);
    return line ? { at: { line: Number(line), column: Number(column) }, message: problem?.message ?? '' } : undefined;
  });
  const marks = $derived.by((): Mark[] => {
    if (!isChanged) return [];
    if (fault) return [fault];
    const seen = new Map(plan?.violations.map((one) => [one.path + one.rule, { at: one.path, message: one.rule }]));
    return [...seen.values()];
  });
  const edits = $derived.by((): Edit[] => {
    const expected = base ? { base: base.revision } : {};
    if (text.trim() === '') return [{ remove_content: { layer, ...expected } }];
    const written = { [format]: base?.hasReturns ? text.replaceAll('\n', '\r\n') : text };
    const first = isNew(application, applications.data) ? [creating(application)] : [];
    return [...first, { set_content: { layer, ...written, ...expected } }];
  });

  /** A text for an empty layer moves along to another empty one: the user has only corrected where it belongs. */
  function choose(other: string): void {
    const otherKey = draftKey('layer', draftName({ ...layer, place: other }, wanted ?? 'yaml'));
    const moves = isChanged && base?.revision === 0 && !used.includes(other) && !readDraft(otherKey);
    if (moves && keepDraft(otherKey, { text, base })) discard();
    router.open(router.with({ place: other }));
  }

  function discard(): void {
    base = current;
    text = current?.text ?? '';
  }

  function finish(done: Result): void {
    result = done;
    replaced = current;
    if (base) base = { ...base, text };
    content.refresh();
  }
</script>

<div class="columns">
  <div class="form">
    <div class="row">
      <label class="row">
        <span class="muted">Layer</span>
        <select class="input" value={place} onchange={(event) => choose(event.currentTarget.value)}>
          {#each places as one (one)}<option>{one}</option>{/each}
        </select>
      </label>
      <label class="row">
        <span class="muted">Format</span>
        <select
          class="input"
          value={format}
          disabled={isChanged}
          onchange={(event) => router.change({ format: event.currentTarget.value })}
        >
          {#each Object.entries(FORMATS) as [name, title] (name)}
            <!-- A text has no fields, and fields are no text. -->
            {#if !current?.written || (name === 'text') === (current.written === 'text')}<option value={name}>{title}</option>{/if}
          {/each}
        </select>
      </label>
      {#if isChanged}
        {#if isKept}<State tone="neutral">draft</State>
        {:else}<State tone="warning">draft, too large to survive a reload</State>{/if}
        <button class="button quiet small" type="button" onclick={discard}>Discard</button>
      {/if}
    </div>
    {#if current?.written && current.written !== format}
      <p><State tone="warning">This layer is written as {FORMATS[current.written]}. Saving it in another format drops its comments.</State></p>
    {/if}
    <Loaded of={content}>{#snippet children()}{/snippet}</Loaded>
    <!-- A text that the user has changed stays, also if the content can no longer be read. -->
    {#if current || isChanged}
      {#key `${key} ${format}`}
        <Editor bind:text format={format === 'yaml' || format === 'json' ? format : 'text'} label="Content of {place}" schema={schema.data} {marks} onreview={() => review?.querySelector('input')?.focus()} />
      {/key}
    {/if}
    {#if marks.length > 0}
      <ul class="marks" aria-label="Problems">
        {#each marks as mark (JSON.stringify(mark))}
          <li class="data"><State tone="bad">{typeof mark.at === 'string' ? `${mark.at || '/'}: ` : ''}{mark.message}</State></li>
        {/each}
      </ul>
    {/if}
    {#if current && text === '' && format === 'yaml'}<p class="muted">Write one value per line, such as <code>max_items: 50</code>.</p>{/if}
    <p class="muted"><span class="keyboard">Ctrl+Space proposes fields, Ctrl+S goes to the review.</span> Nothing is written before you apply it.</p>
  </div>

  <section bind:this={review} aria-label="Review">
    {#if moved}
      <div class="card form" role="alert">
        <p><State tone="warning"><strong>Somebody changed this layer while you were editing it</strong></State></p>
        <h3>Their changes</h3>
        <Lines before={base?.text ?? ''} after={moved.text} />
        <h3>Yours</h3>
        <Lines before={base?.text ?? ''} after={text} />
        <div class="row">
          <button class="button" type="button" onclick={discard}>Take theirs</button>
          <button class="button" type="button" onclick={() => (base = moved)}>Continue with mine and review it against theirs</button>
        </div>
      </div>
    {:else if isChanged}
      {#key key}
        <Review {edits} name={key} onplan={(planned, why) => ((plan = planned), (problem = why))} ondone={finish} />
      {/key}
    {:else if result}
      <Done {result} />
    {:else}
      <p class="muted">The effect of your changes appears here while you type.</p>
    {/if}
  </section>
</div>

<style>
  .columns {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(400px, 100%), 1fr));
    gap: 24px 32px;
  }

  .columns > * {
    min-width: 0;
    align-content: start;
  }

  .marks {
    display: grid;
    gap: 4px;
  }
</style>
