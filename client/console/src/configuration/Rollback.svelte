<!-- Sets values back to a revision: all, those of an application or a document, or only those of the chosen environment. -->
<script lang="ts">
  import { ALL, type Edit } from '../api/configuration';
  import { chosenEnvironment } from '../api/environment.svelte';
  import ChangeDialog from './ChangeDialog.svelte';

  interface Props {
    title: string;
    revision: number;
    /** The suggested reason. */
    suggestion: string;
    /** The application or `application/document` that is proposed; without one, everything. */
    part?: string;
    onclose: () => void;
    ondone?: () => void;
  }
  const { title, revision, suggestion, part = '', onclose, ondone = () => {} }: Props = $props();

  const chosen = chosenEnvironment();
  let typed = $state((() => part)());
  let isLimited = $state(false);

  const edits = $derived.by((): Edit[] => {
    const [owner = '', ...rest] = typed.trim().split('/');
    const [document, environment] = [rest.join('/'), isLimited ? (chosen.current?.name ?? '') : ''];
    // A name that is half typed must not mean everything.
    if (rest.length > 0 && (!owner || !document)) return [];
    const to = { revision, application: document && owner === ALL ? '' : owner };
    return [document || environment ? { restore_part: { to, document, environment } } : { restore: to }];
  });
</script>

<ChangeDialog {title} {edits} name="back {part} {revision}" {suggestion} {onclose} {ondone}>
  <label class="field">
    <span>Application or document</span>
    <input class="input" bind:value={typed} placeholder="all" spellcheck="false" />
    <span>Flags that had a kill switch then are disabled again. Later kill switches, secrets, approvals, schemas and freeze windows stay as they are.</span>
  </label>
  {#if chosen.current}
    <label class="row">
      <input type="checkbox" bind:checked={isLimited} />
      Only the layers of {chosen.current.name} and its children
    </label>
  {/if}
</ChangeDialog>
