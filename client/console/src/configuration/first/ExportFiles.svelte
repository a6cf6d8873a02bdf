<!-- Saves the whole configuration as an archive of the directory that `meridian export` writes. -->
<script lang="ts">
  import { Problem } from '../../api/request';
  import { command } from '../../parts/command';
  import { download } from '../../parts/download';
  import { count, plural } from '../../parts/format';
  import FormDialog from '../../parts/FormDialog.svelte';
  import { router } from '../../router.svelte';
  import { listFiles, readFiles } from './export';
  import { FILES_MAX, zip } from './zip';

  const { onclose }: { onclose: () => void } = $props();

  let progress = $state('');
  let running: AbortController | undefined;
  $effect(() => () => running?.abort());

  async function save(): Promise<void> {
    running = new AbortController();
    try {
      const planned = await listFiles(running.signal);
      if (planned.length > FILES_MAX) {
        const message = `These are ${plural(planned.length, 'file')}, and an archive has at most ${count(FILES_MAX)}.`;
        throw new Problem({ status: 413, code: 'TOO_LARGE', message, hint: 'Use `meridian export`.' });
      }
      const files = await readFiles(planned, (done) => (progress = `${count(done)} of ${plural(planned.length, 'file')}`));
      download(`${router.tenant}-configuration.zip`, zip(files));
      onclose();
    } finally {
      running.abort();
      progress = '';
    }
  }
</script>

<FormDialog title="Export the configuration" action="Download" submit={save} commands={[command('export', 'conf')]} {onclose}>
  <p>A ZIP file with all environments, applications, schemas, documents, flags and kill switches. Secrets are not part of it.</p>
  <p class="muted">Unpack it to use it with <em>Import files</em> or <code>meridian apply -f</code>.</p>
  {#if progress}<p>{progress}</p>{/if}
</FormDialog>
