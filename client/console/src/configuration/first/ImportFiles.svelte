<!-- Imports documents from files, or a directory of configuration. -->
<script lang="ts">
  import type { Edit } from '../../api/configuration';
  import { Resource } from '../../api/resource.svelte';
  import Dialog from '../../parts/Dialog.svelte';
  import { Fields } from '../../parts/fields.svelte';
  import { plural } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import State from '../../parts/State.svelte';
  import { creating, isNew } from '../application';
  import ApplicationField from '../ApplicationField.svelte';
  import Review from '../Review.svelte';
  import { readExistingFor } from './existing';
  import { editsOfDirectory, editsOfDocuments, type Existing, FileProblem, isDirectory, isIgnored, type SourceFile } from './files';
  import { editsOfKillSwitches, type KillSwitch } from './killSwitches';

  const { onclose }: { onclose: () => void } = $props();

  /** Larger files are no configuration. */
  const FILE_BYTES_MAX = 1 << 20;

  const form = new Fields('import', { application: '', place: 'defaults' });
  const fields = $derived(form.values);
  let files = $state.raw<SourceFile[]>([]);
  let problem = $state('');
  /** Read again for other files only: after the change, the edits would be based on their own result. */
  const existing = new Resource(() => {
    const directory = isDirectory(files) ? files : [];
    return files.length > 0 ? (signal) => readExistingFor(directory, signal) : undefined;
  });

  async function select(event: Event): Promise<void> {
    const selected = [...((event.currentTarget as HTMLInputElement).files ?? [])];
    // The paths of a directory begin with its own name.
    const named = selected.map((file) => ({ file, path: file.webkitRelativePath.replace(/^[^/]*\//, '') || file.name }));
    const used = named.filter(({ path }) => !isIgnored(path));
    const tooLarge = used.find(({ file }) => file.size > FILE_BYTES_MAX);
    files = [];
    problem = tooLarge ? `${tooLarge.path} is larger than 1 MiB.` : used.length === 0 ? 'There is no file that can be imported.' : '';
    if (!problem) files = await Promise.all(used.map(async ({ file, path }) => ({ path, text: await file.text() })));
  }

  const isWhole = $derived(isDirectory(files));

  function convert(found: Existing & { killSwitches: KillSwitch[] }): { edits: Edit[]; problem: string } {
    const { application, place } = fields;
    try {
      if (isWhole) return { edits: [...editsOfDirectory(files, found), ...editsOfKillSwitches(files, found.killSwitches)], problem: '' };
      if (files.length === 0 || !application) return { edits: [], problem: '' };
      const first = isNew(application, found.applications) ? [creating(application)] : [];
      return { edits: [...first, ...editsOfDocuments(files, application, place, found)], problem: '' };
    } catch (error) {
      if (error instanceof FileProblem) return { edits: [], problem: error.message };
      throw error;
    }
  }

  function cancel(): void {
    form.close();
    onclose();
  }
</script>

<Dialog title="Import files" {onclose} wide>
  <div class="form">
    <p class="muted">
      Documents as YAML, JSON, TOML, properties or env, each with the name of its file; or a directory that <code>meridian export</code> wrote.
    </p>
    <div class="row">
      <label class="button">Files…<input class="unseen" type="file" multiple accept=".yaml,.yml,.json,.toml,.properties,.env,.txt" onchange={select} /></label>
      <label class="button">A directory…<input class="unseen" type="file" webkitdirectory onchange={select} /></label>
      {#if files.length > 0}<span class="data muted">{plural(files.length, 'file')}: {files.slice(0, 3).map(({ path }) => path).join(', ')}{files.length > 3 ? ', …' : ''}</span>{/if}
    </div>
    {#if problem}<p class="data" role="alert"><State tone="bad">{problem}</State></p>{/if}
    {#if files.length > 0}
      <Loaded of={existing}>
        {#snippet children(found)}
          {const converted = $derived(convert(found))}
          {#if !isWhole}
            <div class="fields">
              <ApplicationField bind:value={fields.application} applications={found.applications} />
              <label class="field">
                <span>Environments</span>
                <select class="input" bind:value={fields.place}>
                  <option value="defaults">all</option>
                  {#each found.environments as one (one.name)}<option value="environment/{one.name}">{one.name} and those below it</option>{/each}
                </select>
              </label>
            </div>
          {/if}
          {#if converted.problem}<p class="data" role="alert"><State tone="bad">{converted.problem}</State></p>{/if}
          <Review edits={converted.edits} name="import" suggestion="Import {plural(files.length, 'file')}" oncancel={cancel} ondone={() => form.close()} />
        {/snippet}
      </Loaded>
    {:else}
      <div><button class="button" type="button" onclick={cancel}>Cancel</button></div>
    {/if}
  </div>
</Dialog>

<style>
  .fields {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(240px, 100%), 1fr));
    gap: 16px;
  }
</style>
