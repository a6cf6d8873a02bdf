<!-- The steps from an empty program to its first value or flag, to be copied. -->
<script lang="ts">
  import { connection } from '../../api/connection.svelte';
  import { PREFIX } from '../../hub/base';
  import { command, option, program } from '../../parts/command';
  import Copy from '../../parts/Copy.svelte';
  import { DEFAULT_TENANT, router } from '../../router.svelte';
  import { LANGUAGES, programOf, type Subject } from './snippets';

  /** Without a `subject`, the application has at most secrets, which need no SDK. */
  const { application, subject }: { application: string; subject: Subject | undefined } = $props();

  const KEY = 'language';
  let name = $state(localStorage.getItem(KEY));
  const language = $derived(LANGUAGES.find((one) => one.name === name) ?? LANGUAGES[0]);
  const { environment } = $derived(router);

  const variables = $derived(
    [
      program('export', `MERIDIAN_ENDPOINTS=${location.origin}${PREFIX}`),
      ...(router.tenant === DEFAULT_TENANT ? [] : [program('export', `MERIDIAN_TENANT=${router.tenant}`)]),
      ...(connection.access.state === 'open' ? [] : ['export MERIDIAN_TOKEN=…']),
    ].join('\n'),
  );
  const token = $derived(command('access', 'token', 'issue', '--app', application, ...option('env', environment)));
  const run = $derived(`${command('run', application, ...option('env', environment))} -- npm start`);

  function choose(chosen: string): void {
    name = chosen;
    localStorage.setItem(KEY, chosen);
  }
</script>

{#snippet step(title: string, text: string, what: string, note?: string)}
  <div class="step">
    <div class="row"><h3>{title}</h3><Copy {text} {what} /></div>
    <pre class="data" data-step={what}>{text}</pre>
    {#if note}<p class="muted data">{note}</p>{/if}
  </div>
{/snippet}

<div class="form">
  {#if connection.access.state !== 'open'}
    {const note = $derived(`For 30 days, it reads the values, flags and secrets of ${application} in ${environment || 'the defaults'}, and nothing else.`)}
    {@render step('Issue a token, or ask an administrator to do so', token, 'command for a token', note)}
  {/if}
  {@render step('Say where Meridian is', variables, 'variables')}
  {#if !subject || 'document' in subject}
    {@render step('Without an SDK: get all values and secrets as environment variables', run, 'command for variables', 'Replace “npm start” by your command.')}
  {/if}
  {#if subject}
    <div class="row" role="group" aria-label="Language">
      {#each LANGUAGES as one (one.name)}
        <button class="button" type="button" aria-pressed={one === language} onclick={() => choose(one.name)}>{one.name}</button>
      {/each}
    </div>
    {@render step('Install the SDK from a clone of Meridian', language.install, 'installation')}
    {@render step(`Read ${'flag' in subject ? subject.flag : subject.document} in ${environment || 'the defaults'}`, programOf(language, { application, environment }, subject), 'code')}
  {/if}
</div>

<style>
  .form {
    max-width: 860px;
  }

  .step {
    display: grid;
    gap: 4px;
  }

  h3 {
    overflow-wrap: anywhere;
  }

  pre {
    padding: 10px 12px;
    border: 1px solid var(--line);
    border-radius: 6px;
    background: var(--page);
    line-height: 18px;
    tab-size: 4;
  }
</style>
