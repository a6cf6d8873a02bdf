<!-- The value of a key at any revision, and changing it. -->
<script lang="ts">
  import { fromArray, fromText, readable, toArray, toBase64, toText } from '../../api/bytes';
  import { connection } from '../../api/connection.svelte';
  import { deleteKey, type Key, readKey, writeKey } from '../../api/keys';
  import { May } from '../../api/may.svelte';
  import { Problem } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import Editor from '../../editor/Editor.svelte';
  import Copy from '../../parts/Copy.svelte';
  import { download } from '../../parts/download';
  import { draftKey, keepDraft, readDraft } from '../../parts/draft';
  import { count, size } from '../../parts/format';
  import FormDialog from '../../parts/FormDialog.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import ProblemNote from '../../parts/ProblemNote.svelte';
  import { shortcuts } from '../../parts/shortcuts.svelte';
  import State from '../../parts/State.svelte';
  import { router } from '../../router.svelte';
  import { keyAddress, kvCommand } from './address';
  import { hexDump } from './hex';

  const { name }: { name: string } = $props();

  /** Longer values are shown in part. Browsers need seconds for a text of several MiB. */
  const SHOWN_BYTES = 32 << 10;
  const SHOWN_BYTES_MAX = 1 << 20;
  /** The fields of browsers need seconds for longer texts, the editor does not. */
  const FIELD_CHARS_MAX = 256 << 10;

  const revision = $derived(Number(router.get('at')) || 0);
  /** The last value that was read. It is requested again only if it has changed, because it can have several MiB. */
  let known: { key: Key | undefined; at: number; stream: number } | undefined;
  const key = new Resource(() => {
    const at = revision;
    return async (signal) => {
      // After an interruption the store can be another one, for example restored from a backup.
      const stream = connection.changes(['rights']);
      const before = known?.at === at && known.stream === stream ? known.key : undefined;
      const found = await readKey(name, at, signal, before);
      known = { key: found, at, stream };
      return { found };
    };
  }, ['keys']);
  const may = new May(() => ({
    write: { verb: 'write', scope: { key: toBase64(name) } },
    delete: { verb: 'delete', scope: { key: toBase64(name) } },
  }));

  let isHex = $state(false);
  let shownBytes = $state(SHOWN_BYTES);
  let problem = $state.raw<Problem>();

  /** What the user types, and the revision of the value that it replaces. */
  interface Draft {
    text: string;
    base: number;
  }
  const draftPlace = draftKey('key', (() => toBase64(name))());
  let draft = $state.raw(readDraft<Draft>(draftPlace));
  let isKept = $state(true);
  $effect(() => {
    isKept = keepDraft(draftPlace, draft);
  });
  /** The draft replaces the current value, not an earlier one. */
  const isEditing = $derived(draft !== undefined && revision === 0);

  export const isBeingEdited = (): boolean => isEditing;

  const found = $derived(key.data?.found);
  const text = $derived(found && toText(found.value));
  /** Browsers shorten the ends of lines of Windows while a text is edited. */
  const isWindows = $derived(text !== undefined && /\r\n/.test(text) && !/(?<!\r)\n/.test(text));
  const complete = (typed: string) => (isWindows ? typed.replace(/\r?\n/g, '\r\n') : typed);
  /** The key was changed or deleted since the user began to type. */
  const isMoved = $derived(isEditing && key.data !== undefined && (found?.modRevision ?? 0) !== draft?.base);
  /** The value that the user has saved. */
  let saved = $state.raw<string>();
  const isOwn = $derived(isMoved && found !== undefined && (text === complete(draft?.text ?? '') || found.value === saved));
  const isChanged = $derived(isMoved && !isOwn);
  // The typed text stays until it is in force, so that the old value does not appear again. What was typed after that stays, too.
  $effect(() => {
    if (!isOwn || !draft || !found) return;
    draft = text === complete(draft.text) ? undefined : { text: draft.text, base: found.modRevision };
  });
  const shown = $derived.by(() => {
    if (!found) return '';
    const isText = text !== undefined && !isHex;
    return isText ? text.slice(0, shownBytes) : hexDump(found.value.slice(0, shownBytes));
  });

  function edit(): void {
    if (found && text !== undefined && revision === 0 && draft === undefined && may.is('write')) draft = { text, base: found.modRevision };
  }

  const changedMeanwhile = (advice: string) =>
    new Problem({ status: 409, code: 'KEY_CHANGED', message: `Somebody changed this key just now. ${advice}` });

  /** Writes a value if the key has not changed since the revision, 0 if it must not exist. Returns whether it was written. */
  async function save(value: string, base: number): Promise<boolean> {
    problem = undefined;
    let isWritten = false;
    try {
      isWritten = await writeKey(name, value, base);
      if (isWritten) saved = value;
      // If somebody else was faster than what the user typed, the note about it appears with the new value.
      key.refresh();
    } catch (error) {
      problem = Problem.from(error);
    }
    return isWritten;
  }

  /** Binary values cannot be typed. */
  async function upload(event: Event): Promise<void> {
    const input = event.currentTarget as HTMLInputElement;
    const file = input.files?.[0];
    input.value = '';
    if (!file || !found) return;
    const isWritten = await save(fromArray(new Uint8Array(await file.arrayBuffer())), found.modRevision);
    if (!isWritten) problem ??= changedMeanwhile('The file was not stored.');
  }

  function saveAs(): void {
    if (found) download(readable(name).replace(/[^\w.-]+/g, '_').slice(-100) || 'value', new Blob([toArray(found.value)]));
  }

  async function remove(): Promise<void> {
    if (!found) return;
    if (await deleteKey(name, found.modRevision)) {
      // Lists do not contain the key any more, so this is the easiest way to undo the deletion.
      router.open(keyAddress(name, { view: 'history' }));
      return;
    }
    key.refresh();
    throw changedMeanwhile('Look at its value before you delete it.');
  }

  function press(event: KeyboardEvent): void {
    if (shortcuts.letter(event) === 'e' && found) {
      event.preventDefault();
      edit();
    }
  }
</script>

<svelte:window onkeydown={press} />

{#if revision > 0}
  <div class="row old">
    <State tone="pending"><strong>Old value, as of revision {count(revision)}</strong></State>
    <span class="space"></span>
    <a class="button small" href={keyAddress(name)}>Current value</a>
    {#if found && may.is('write')}
      <button class="button small" type="button" onclick={() => router.change({ do: 'restore', back: String(revision) })}>Restore…</button>
    {/if}
  </div>
{/if}

<Loaded of={key}>
  {#snippet children()}
    {#if found}
      <dl class="facts">
        <div><dt>Size</dt><dd>{size(found.value.length)}</dd></div>
        <div><dt>Written at revision</dt><dd>{count(found.modRevision)}</dd></div>
        <div><dt>Created at revision</dt><dd>{count(found.createRevision)}</dd></div>
        <div><dt>Version</dt><dd>{count(found.version)}</dd></div>
        <div><dt>Lease</dt><dd class="mono">{found.lease || 'none'}</dd></div>
      </dl>
      {#if !isEditing}
        <pre class={['value data', { isEmpty: found.value === '' }]}>{found.value === '' ? 'The value is empty.' : shown}</pre>
        {#if found.value.length > shownBytes}
          <p class="muted">
            These are the first {size(shownBytes)}.
            {#if shownBytes < SHOWN_BYTES_MAX}
              <button class="button small" type="button" onclick={() => (shownBytes = SHOWN_BYTES_MAX)}>Show more</button>
            {/if}
          </p>
        {/if}
        <div class="row">
          {#if revision === 0 && may.is('write')}
            {#if text !== undefined}<button class="button" type="button" onclick={edit}>Edit</button>{/if}
            <label class="button"><input class="unseen" type="file" onchange={upload} />Replace with a file</label>
          {/if}
          <button class="button" type="button" aria-pressed={isHex} onclick={() => (isHex = !isHex)}>Hex</button>
          <button class="button" type="button" onclick={saveAs}>Download</button>
          {#if text !== undefined}<Copy {text} what="value" />{/if}
          <span class="space"></span>
          {#if revision === 0 && may.is('delete')}
            <button class="button danger" type="button" onclick={() => router.change({ do: 'delete' })}>Delete</button>
          {/if}
        </div>
      {/if}
    {:else if !isEditing}
      <p class="muted">{revision > 0 ? 'The key did not exist at this revision.' : 'This key does not exist. It may have been deleted, or its lease has expired.'}</p>
      <p><a class="button" href={keyAddress(name, { view: 'history' })}>Show earlier versions</a></p>
    {/if}
  {/snippet}
</Loaded>

<!-- Outside of the data: what the user has typed stays, also if the key can no longer be read. -->
{#if draft !== undefined && isEditing}
  {const { text: typed, base } = $derived(draft)}
  {#if typed.length > FIELD_CHARS_MAX}
    <Editor
      bind:text={() => typed, (changed) => (draft = { text: changed, base })}
      format="text"
      label="New value"
      schema={undefined}
      marks={[]}
      onreview={() => {}}
    />
  {:else}
    <textarea
      class="input"
      value={typed}
      oninput={(event) => (draft = { text: event.currentTarget.value, base })}
      aria-label="New value"
      spellcheck="false"
    ></textarea>
  {/if}
  {#if !isKept}<p><State tone="warning">Too large to survive a reload of the page</State></p>{/if}
  {#if isChanged}
    <div class="card" role="alert">
      {#if found}
        <p><strong>Somebody changed this key while you were editing it.</strong> The current value:</p>
        <pre class="data">{shown}</pre>
      {:else}
        <p><strong>Somebody deleted this key while you were editing it.</strong></p>
      {/if}
    </div>
  {/if}
  <div class="row">
    {#if isChanged}
      <button class="button danger" type="button" onclick={() => save(fromText(complete(typed)), found?.modRevision ?? 0)}>
        {found ? 'Replace the current value' : 'Create it again'}
      </button>
      <button class="button" type="button" onclick={() => (draft = undefined)}>
        {found ? 'Keep the current value' : 'Discard my text'}
      </button>
    {:else}
      <button class="button primary" type="button" disabled={complete(typed) === text} onclick={() => save(fromText(complete(typed)), base)}>Save</button>
      <button class="button" type="button" onclick={() => (draft = undefined)}>Cancel</button>
    {/if}
  </div>
{/if}
{#if problem}<ProblemNote {problem} />{/if}

{#if router.get('do') === 'delete' && found}
  <FormDialog
    title="Delete this key?"
    action="Delete"
    isDangerous
    commands={[kvCommand('del', name)].filter((one) => one !== undefined)}
    submit={remove}
    onclose={() => router.change({ do: undefined })}
  >
    <p class="mono data">{readable(name)}</p>
    <p class="muted">Clients that watch it are notified. You can restore it from its history until that is compacted.</p>
  </FormDialog>
{/if}

<style>
  .old {
    padding: 8px 12px;
    border-radius: 8px;
    background: var(--selected);
  }

  .value {
    max-height: 60vh;
    padding: 12px;
    overflow-y: auto;
    border-radius: 8px;
    background: var(--page);
    line-height: 18px;
  }

  .isEmpty {
    color: var(--muted);
  }

  textarea {
    min-height: 240px;
  }

  .space {
    flex: 1;
  }
</style>
