<!-- Gives a key, or all keys with a prefix, the values of an earlier revision. Only what the preview shows is written. -->
<script lang="ts">
  import { untrack } from 'svelte';

  import { fromBase64, fromParameter, readable, toParameter } from '../../api/bytes';
  import { previewRestore, readLevel, restoreKeys } from '../../api/keys';
  import { Problem } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import { Fields } from '../../parts/fields.svelte';
  import { count, plural } from '../../parts/format';
  import FormDialog from '../../parts/FormDialog.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import { Settled } from '../../parts/settled.svelte';
  import { router } from '../../router.svelte';
  import { kvCommand } from './address';
  import KeyDifferences from './KeyDifferences.svelte';

  interface Props {
    /** The key, or the prefix that the form begins with. */
    name: string;
    isPrefix: boolean;
    /** Called with the result in words. */
    ondone: (result: string, tone: 'good' | 'warning') => void;
    onclose: () => void;
  }
  const { name, isPrefix, ondone, onclose }: Props = $props();

  const SKIPPED_NAMED_MAX = 10;

  // One key is restored to the version that the user has chosen in its history, so it needs no fields.
  const form = untrack(() => (isPrefix ? new Fields(`restore ${toParameter(name)}`, { prefix: toParameter(name), revision: '' }) : undefined));
  const typedPrefix = new Settled(() => form?.values.prefix ?? '');
  const typedRevision = new Settled(() => form?.values.revision.replaceAll(',', '').trim() ?? router.get('back'));
  const restore = $derived({
    name: isPrefix ? fromParameter(typedPrefix.value) : name,
    isPrefix,
    revision: /^\d{1,15}$/.test(typedRevision.value) ? Number(typedRevision.value) : 0,
  });
  const newest = new Resource(() => (isPrefix ? (signal) => readLevel(name, '', 1, signal) : undefined), ['keys']);

  /** The preview does not follow the writes of others, because it could change just before the user confirms it. */
  let conflicts = $state(0);
  const preview = new Resource(() => {
    void conflicts;
    const wanted = restore;
    return wanted.revision > 0 ? (signal) => previewRestore(wanted, signal) : undefined;
  });
  const isReviewed = $derived(typedPrefix.isCurrent && typedRevision.isCurrent && !preview.isOther && !!preview.data?.changes.length);
  const restoreCommand = $derived(kvCommand('restore', restore.name, isPrefix ? '--prefix' : undefined, '--to', String(restore.revision)));

  async function submit(): Promise<void> {
    if (!preview.data) return;
    const confirmed = restore;
    const announced = new Set(preview.data.skipped.map(({ key }) => key));
    try {
      const { changes, skipped } = await restoreKeys(confirmed, preview.data);
      const result = `Restored ${plural(changes.length, 'key')} to revision ${count(confirmed.revision)}.`;
      const names = skipped.filter(({ key }) => !announced.has(key)).map(({ key }) => readable(fromBase64(key)));
      if (names.length === 0) return ondone(result, 'good');

      const named = names.slice(0, SKIPPED_NAMED_MAX).join(', ') + (names.length > SKIPPED_NAMED_MAX ? ', …' : '');
      ondone(`${result} ${plural(names.length, 'key was', 'keys were')} skipped because a lease has changed since the preview: ${named}`, 'warning');
    } catch (error) {
      if (!(error instanceof Problem) || error.code !== 'RESTORE_CONFLICT') throw error;
      conflicts += 1;
      const message = 'Somebody has written since the preview, so nothing was restored. Check the new preview above.';
      throw new Problem({ status: error.status, code: error.code, message });
    }
  }
</script>

{#snippet fields()}
  {#if form}
    <label class="field">
      <span>Prefix</span>
      <input class="input mono" bind:value={form.values.prefix} placeholder="all keys" spellcheck="false" />
    </label>
    <label class="field">
      <span>Revision</span>
      <input class="input" bind:value={form.values.revision} inputmode="numeric" required />
    </label>
    <p class="muted">
      {#if newest.data}The newest revision is {count(newest.data.revision)}.{/if}
      The history of a key has the revisions of its changes. Keys that were created after the revision are deleted.
    </p>
  {/if}
{/snippet}

<FormDialog
  title={isPrefix ? 'Restore a folder' : `Restore revision ${count(restore.revision)}`}
  action="Restore"
  isComplete={isReviewed}
  commands={restore.revision > 0 && restoreCommand ? [restoreCommand] : []}
  children={form && fields}
  {form}
  {submit}
  {onclose}
>
  {#snippet effect()}
    {#if restore.revision === 0}
      <p class="muted">Enter the number of a revision to see what would change. To go back to a time, find its revision in the history of a key.</p>
    {/if}
    <Loaded of={preview}>
      {#snippet children({ changes, skipped })}
        <p role="status">
          {#if changes.length > 0}<strong>{plural(changes.length, 'key')} will change.</strong> Nothing is written yet.
          {:else if skipped.length > 0}<strong>Nothing can be restored.</strong>
          {:else}<strong>Nothing differs from revision {count(restore.revision)}.</strong>{/if}
        </p>
        {#if skipped.length > 0}
          <div>
            <h3>{plural(skipped.length, 'key is', 'keys are')} skipped</h3>
            <ul>
              {#each skipped as { key, reason } (key)}<li class="data"><code>{readable(fromBase64(key))}</code> <span class="muted">{reason}</span></li>{/each}
            </ul>
          </div>
        {/if}
        {#if changes.length > 0}<KeyDifferences of={changes} isPreview />{/if}
      {/snippet}
    </Loaded>
  {/snippet}
</FormDialog>
