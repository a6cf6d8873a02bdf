<!-- One schema: its text, and the documents that must match it. -->
<script lang="ts">
  import { ALL, type Edit, type Layer, nameOf, readDocuments } from '../../api/configuration';
  import { isJson, RawJson } from '../../api/json';
  import { below, May } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import ChangeDialog from '../../configuration/ChangeDialog.svelte';
  import Done, { type Result } from '../../configuration/Done.svelte';
  import Review from '../../configuration/Review.svelte';
  import Editor from '../../editor/Editor.svelte';
  import { command } from '../../parts/command';
  import Conflict from '../../parts/Conflict.svelte';
  import { Fields } from '../../parts/fields.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import Screen from '../../parts/Screen.svelte';
  import { router } from '../../router.svelte';
  import BindSchema from './BindSchema.svelte';
  import { type Binding, boundText, isBoundTo, readBindings, readSchemaText } from './schemas';

  /** Empty for a new schema. */
  const { name }: { name: string } = $props();

  const EXAMPLE = 'type: object\nproperties:\n  max_items:\n    type: integer\n    minimum: 1\n    maximum: 500\n';

  const stored = new Resource(() => {
    const wanted = name;
    return async (signal) => (wanted ? readSchemaText(wanted, signal) : EXAMPLE);
  }, ['config']);
  const bindings = new Resource(() => readBindings, ['config']);
  const documents = new Resource(() => readDocuments, ['config']);
  const bound = $derived((bindings.data ?? []).filter((one) => isBoundTo(one, name)));
  const may = new May(() => ({
    write: below('write', name ? `schema/${name}` : 'schema'),
    propose: below('propose', name ? `schema/${name}` : 'schema'),
    bind: below('write', 'binding'),
    proposeBinding: below('propose', 'binding'),
  }));

  const draft = (() => `schema ${name}`)();
  const form = new Fields(draft, () => ({ name, text: stored.data ?? '' }), { describe: ({ text }) => text, isRead: () => stored.data !== undefined });
  const fields = $derived(form.values);
  let review = $state<HTMLElement>();
  let done = $state.raw<Result>();
  const text = $derived(fields.text);
  const isChanged = $derived(stored.data !== undefined && text !== stored.data);
  const edits = $derived.by((): Edit[] => {
    const named = fields.name.trim();
    if (!named || !text.trim() || (name && !isChanged)) return [];
    return [{ put_schema: { name: named, ...(name ? {} : { base: 0 }), ...(isJson(text) ? { document: new RawJson(text) } : { yaml: text }) } }];
  });

  const asked = $derived(router.get('do'));
  const close = () => router.change({ do: undefined, of: undefined });
  const keyOf = ({ application, document, place }: Layer) => `${application || ALL}/${document}/${place}`;
  const unbound = $derived.by((): Layer => {
    const [application = '', document = '', ...place] = router.get('of').split('/');
    return { application: application === ALL ? '' : application, document, place: place.join('/') };
  });
  const addressOf = ({ layer }: Binding) => layer && router.to('documents', { app: layer.application || ALL, doc: layer.document });

  function finish(result: Result): void {
    done = result;
    const created = name === '' && fields.name.trim();
    form.restart({ name, text: stored.data ?? '' });
    if (!created) return;
    form.close();
    router.open(router.to('documents', { schema: created }));
  }
</script>

<Screen title={name || 'New schema'} command={name ? command('schema', 'show', name) : command('schema', 'put', fields.name || 'limits', '--file', 'limits.yaml')}>
  {#snippet actions()}
    <a class="button quiet" href={router.to('documents', { view: 'schemas' })}>All schemas</a>
    {#if name && may.is('write', 'propose')}
      <button class="button danger" type="button" onclick={() => router.change({ do: 'remove' })}>Remove…</button>
    {/if}
  {/snippet}

  <div class="stack">
    {#if name}
      <section class="form">
        <div class="row">
          <h2>Checks</h2>
          {#if may.is('bind', 'proposeBinding')}
            <button class="button small" type="button" onclick={() => router.change({ do: 'bind' })}>Add a document…</button>
          {/if}
        </div>
        <ul>
          {#each bound as one (boundText(one))}
            <li class="row data">
              {#if addressOf(one)}<a href={addressOf(one)}>{boundText(one)}</a>{:else}{boundText(one)}{/if}
              {#if one.layer && may.is('bind', 'proposeBinding')}
                {const key = $derived(keyOf(one.layer))}
                <button class="button quiet small" type="button" aria-label="Remove {boundText(one)}" onclick={() => router.change({ do: 'unbind', of: key })}>Remove</button>
              {/if}
            </li>
          {:else}<li class="muted">No document has to match it yet.</li>{/each}
        </ul>
      </section>
    {/if}
    <div class="columns">
      <div class="form">
        {#if !name}
          <label class="field"><span>Name</span><input class="input" bind:value={fields.name} placeholder="limits" spellcheck="false" /></label>
        {/if}
        <Loaded of={stored}>
          {#snippet children()}
            <Editor
              bind:text={fields.text}
              format="yaml"
              label="Schema"
              schema={undefined}
              marks={[]}
              onreview={() => review?.querySelector('input')?.focus()}
            />
          {/snippet}
        </Loaded>
        <p class="muted">JSON Schema 2020-12, as YAML or JSON. Stored documents must match a new version.</p>
      </div>
      <section bind:this={review} aria-label="Review">
        {#if form.conflict}<Conflict {form} />
        {:else if edits.length > 0}<Review {edits} name={draft} ondone={finish} />
        {:else if done}<Done result={done} />
        {:else}<p class="muted">{name ? 'The effect of your changes appears here while you type.' : 'Type a name to see the effect.'}</p>{/if}
      </section>
    </div>
  </div>
</Screen>

{#if asked === 'bind' && name}
  <BindSchema schema={name} documents={(documents.data ?? []).map(nameOf)} onclose={close} />
{:else if asked === 'unbind'}
  <ChangeDialog title="Stop checking {boundText({ layer: unbound, schema: name })}" edits={[{ unbind_schema: unbound }]} name="unbind {router.get('of')}" onclose={close} />
{:else if asked === 'remove' && name}
  <ChangeDialog title="Remove the schema {name} with all versions" edits={[{ remove_schema: name }]} name="remove schema {name}" onclose={close} ondone={() => router.open(router.to('documents', { view: 'schemas' }))} />
{/if}

<style>
  .columns {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(400px, 100%), 1fr));
    gap: 24px 32px;
  }

  .columns > * {
    min-width: 0;
  }
</style>
