<!-- Compares a document with the one of another environment. -->
<script lang="ts">
  import type { Environment, Target } from '../../api/configuration';
  import { May, onLayer } from '../../api/may.svelte';
  import Comparison from '../../configuration/Comparison.svelte';
  import { router } from '../../router.svelte';
  import CopyValues from './CopyValues.svelte';

  interface Props {
    application: string;
    document: string;
    target: Target;
    environments: Environment[];
  }
  const { application, document, target, environments }: Props = $props();

  const other = $derived(router.get('with'));
  /** Values are copied between environments, in both directions. */
  const copies = $derived(target.environment && other && !target.at ? ([[other, target.environment], [target.environment, other]] as const) : []);
  const may = new May<string>(() =>
    Object.fromEntries(
      copies.flatMap(([, to]) => (['write', 'propose'] as const).map((verb) => [`${verb} ${to}`, onLayer(verb, { application, document, place: `environment/${to}` })])),
    ),
  );
  const copied = $derived(copies.find(([, to]) => router.get('do') === 'copy' && to === router.get('to')));
</script>

<div class="form">
  <label class="row">
    <span>{target.environment || 'The defaults'} compared with</span>
    <select class="input" value={other} onchange={(event) => router.open(router.with({ with: event.currentTarget.value }))}>
      <option value="">the defaults</option>
      {#each environments as one (one.name)}<option disabled={one.name === target.environment}>{one.name}</option>{/each}
    </select>
  </label>
  {#if other === (target.environment ?? '')}
    <p class="muted">Choose another environment.</p>
  {:else}
    <p class="row">
      {#each copies as [from, to] (to)}
        {#if may.is(`write ${to}`, `propose ${to}`)}
          <button class="button data" type="button" onclick={() => router.change({ do: 'copy', to })}>Copy from {from} to {to}…</button>
        {/if}
      {/each}
    </p>
    <Comparison {application} {document} before={target} after={{ ...target, environment: other || undefined }} />
  {/if}
</div>

{#if copied}
  {const [from, to] = $derived(copied)}
  <CopyValues {application} {document} {from} {to} onclose={() => router.change({ do: undefined, to: undefined })} />
{/if}
