<!-- Compares all documents of two environments. -->
<script lang="ts">
  import { type Environment, nameOf } from '../../api/configuration';
  import type { Api } from '../../api/description';
  import { below, May } from '../../api/may.svelte';
  import { get } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import Differences from '../../parts/Differences.svelte';
  import { plural } from '../../parts/format';
  import Loaded from '../../parts/Loaded.svelte';
  import More from '../../parts/More.svelte';
  import { router } from '../../router.svelte';
  import CopyValues from '../documents/CopyValues.svelte';

  const { environments }: { environments: Environment[] } = $props();

  const environment = $derived(router.get('env'));
  const against = $derived(router.get('with'));
  const report = new Resource(() => {
    const query = { environment, against };
    if (environment === against) return undefined;
    return async (signal) => (await get<Api['CompareEnvironmentsResponse']>('/v1/drift', { query, signal })).report;
  }, ['config']);

  const may = new May(() => ({ write: below('write', 'environment'), propose: below('propose', 'environment') }));
  let shown = $state(50);
  const fields = [
    { name: 'env', label: 'Compare' },
    { name: 'with', label: 'with' },
  ];
</script>

<div class="stack">
  <div class="row">
    {#each fields as { name, label } (name)}
      <label class="row">
        <span>{label}</span>
        <select class="input" value={router.get(name)} onchange={(event) => router.change({ [name]: event.currentTarget.value })}>
          <option value="">the defaults</option>
          {#each environments as one (one.name)}<option>{one.name}</option>{/each}
        </select>
      </label>
    {/each}
  </div>
  {#if environment === against}
    <p class="muted">Choose two different environments.</p>
  {:else}
    <Loaded of={report}>
      {#snippet children(found)}
        <p>
          <strong>{plural(found.documents.length, 'document differs', 'documents differ')}</strong>
        </p>
        {#each found.documents.slice(0, shown) as one (nameOf(one))}
          <section class="form">
            <h3 class="data">
              <a href={router.to('documents', { app: one.application || '*', doc: one.document, env: environment, view: 'compare', with: against })}>{nameOf(one)}</a>
            </h3>
            <Differences of={one.differences} sides={[environment || 'the defaults', against || 'the defaults']} />
            {#if environment && against && one.application && may.is('write', 'propose')}
              <div class="row">
                {#each [[environment, against], [against, environment]] as [from, to] (to)}
                  <button class="button small" type="button" onclick={() => router.change({ do: 'copy', of: nameOf(one), to })}>Copy from {from} to {to}…</button>
                {/each}
              </div>
            {/if}
          </section>
        {/each}
        <More bind:shown all={found.documents.length} of="documents" />
        {#if found.excepted > 0}<p class="muted">{plural(found.excepted, 'more difference')} with an exception.</p>{/if}
        {#if found.hidden > 0}<p class="muted">{plural(found.hidden, 'document')} that you may not read.</p>{/if}
      {/snippet}
    </Loaded>
  {/if}
</div>

{#if router.get('do') === 'copy' && environment && against}
  {const [application = '', document = ''] = $derived(router.get('of').split('/'))}
  {const [from, to] = $derived(router.get('to') === against ? [environment, against] : [against, environment])}
  <CopyValues {application} {document} {from} {to} onclose={() => router.change({ do: undefined, of: undefined, to: undefined })} />
{/if}
