<!-- Creates a flag with the variants on and off, like `meridian flag create`. -->
<script lang="ts">
  import { readApplications } from '../../api/configuration';
  import { Resource } from '../../api/resource.svelte';
  import { creating, isNew } from '../../configuration/application';
  import ApplicationField from '../../configuration/ApplicationField.svelte';
  import { Fields } from '../../parts/fields.svelte';
  import FlagDialog from './FlagDialog.svelte';

  interface Props {
    /** The application whose flags are shown. */
    application: string;
    environments: string[];
    onclose: () => void;
  }
  const { application, environments, onclose }: Props = $props();

  const applications = new Resource(() => readApplications, ['config']);
  const form = new Fields('flag', { application: (() => application)(), name: '', description: '', owner: '', place: 'defaults' });
  const fields = $derived(form.values);
  const request = $derived.by(() => {
    const { application, name, description, owner, place } = fields;
    return application && name ? { application, place, name, create: { description, owner } } : undefined;
  });
  const first = $derived(isNew(fields.application, applications.data) ? [creating(fields.application)] : []);
</script>

<FlagDialog title="New flag" {request} {first} {form} name="new flag" {onclose}>
  <p class="muted">Everybody gets <code>off</code> until you roll it out or add rules.</p>
  <ApplicationField bind:value={fields.application} applications={applications.data} />
  <label class="field">
    <span>Name</span>
    <!-- svelte-ignore a11y_autofocus (the user opened the dialog to type a name) -->
    <input class="input" bind:value={fields.name} placeholder="new-basket" spellcheck="false" autofocus={!!application} />
    {#if fields.name && !fields.application}<span>The flag needs an application, too.</span>{/if}
  </label>
  <label class="field"><span>Description</span><input class="input" bind:value={fields.description} placeholder="What it is for" /></label>
  <label class="field"><span>Owner</span><input class="input" bind:value={fields.owner} placeholder="Person or team" /></label>
  <label class="field">
    <span>Environments</span>
    <select class="input" bind:value={fields.place}>
      <option value="defaults">all</option>
      {#each environments as one (one)}<option value="environment/{one}">{one} and those below it</option>{/each}
    </select>
  </label>
</FlagDialog>
