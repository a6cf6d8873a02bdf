<!-- Stores the variables of a `.env` file as secrets, in one change. -->
<script lang="ts">
  import { fromText, toBase64 } from '../../api/bytes';
  import { type Edit, readApplications } from '../../api/configuration';
  import { Resource } from '../../api/resource.svelte';
  import { creating, isNew } from '../../configuration/application';
  import ApplicationField from '../../configuration/ApplicationField.svelte';
  import ChangeDialog from '../../configuration/ChangeDialog.svelte';
  import { command, option } from '../../parts/command';
  import { plural } from '../../parts/format';
  import State from '../../parts/State.svelte';
  import { router } from '../../router.svelte';
  import { parseDotenv } from './dotenv';
  import EnvironmentField from './EnvironmentField.svelte';
  import { currentOf, type Secret } from './secret';

  /** `secrets` are those that exist. */
  const { secrets, onclose }: { secrets: readonly Secret[]; onclose: () => void } = $props();

  /** A description has no more sentences, so a review could not name more secrets. */
  const VARIABLES_MAX = 100;

  const applications = new Resource(() => readApplications, ['config']);
  let application = $state(router.get('of'));
  let environment = $state(router.environment);
  let text = $state('');
  let isShown = $state(false);
  let replaces = $state(false);

  const parsed = $derived(parseDotenv(text));
  const fault = $derived(parsed.variables.size > VARIABLES_MAX ? `Paste at most ${VARIABLES_MAX} variables at a time, or use “meridian secret import env”.` : parsed.fault);
  const versions = $derived(new Map(secrets.map((one) => [one.name, currentOf(one)?.number])));
  const entries = $derived(
    (fault ? [] : [...parsed.variables]).map(([key, value]) => {
      const name = `${application}/${key}${environment && '@'}${environment}`;
      return { key, name, bytes: fromText(value), version: versions.get(name) ?? 0 };
    }),
  );
  const existing = $derived(entries.filter(({ version }) => version > 0).length);
  const edits = $derived.by((): Edit[] => {
    const stored = entries.filter(({ version }) => replaces || version === 0);
    if (!application || stored.length === 0) return [];
    const first = isNew(application, applications.data) ? [creating(application)] : [];
    return [...first, ...stored.map(({ name, bytes, version }) => ({ set_secret: { name, value: toBase64(bytes), expected_version: version } }))];
  });
</script>

<ChangeDialog title="Paste secrets" {edits} name="paste secrets" suggestion="Secrets of {application} from a .env file" {onclose}>
  <ApplicationField bind:value={application} applications={applications.data} />
  <label class="field">
    <span>Content of a .env file</span>
    <textarea
      class={['input', { masked: !isShown && text !== '' }]}
      rows="6"
      bind:value={text}
      placeholder={'DB_PASSWORD=…\nAPI_KEY="…"'}
      autocomplete="off"
      autocapitalize="none"
      spellcheck="false"
    ></textarea>
  </label>
  <div class="row">
    <span class="muted" role="status">{plural(entries.length, 'variable')}</span>
    <button class="button quiet small" type="button" onclick={() => (isShown = !isShown)}>{isShown ? 'Hide' : 'Show'}</button>
  </div>
  {#if fault}<p role="alert"><State tone="bad">{fault}</State></p>{/if}
  {#if entries.length > 0}
    <ul>
      {#each entries as { key, bytes, version } (key)}
        <li class="data">
          <code>{key}</code>
          {#if version > 0 && !replaces}<State tone="warning">skipped: it exists</State>
          {:else if !bytes}<State tone="warning">empty</State>
          {:else if parsed.ambiguous?.has(key)}<State tone="warning">dotenv for Node reads another value; between backticks, it stays as it is</State>
          {:else if bytes.includes('${')}<State tone="warning">{'${…}'} is stored as it is</State>
          {:else}<span class="muted">{plural(bytes.length, 'byte')}</span>{/if}
        </li>
      {/each}
    </ul>
  {/if}
  {#if existing > 0}<label class="row"><input type="checkbox" bind:checked={replaces} />Replace {plural(existing, 'existing secret')}</label>{/if}
  <EnvironmentField bind:value={environment} />
  {#if application}<p class="muted data">A process receives them under these names with <code>{command('run', application, ...option('env', environment))} -- COMMAND</code>.</p>{/if}
</ChangeDialog>
