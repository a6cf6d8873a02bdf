<!-- Key figures with their targets: those of the store, and those that applications define. Each leads to its evidence. -->
<script lang="ts">
  import type { Api } from '../../api/description';
  import { get } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import { duration, measure } from '../../parts/format';
  import List from '../../parts/List.svelte';
  import State from '../../parts/State.svelte';
  import { router } from '../../router.svelte';
  import { evidenceOf, FIGURES, type KeyFigure, stateOf, unitText } from './figure';

  const figures = new Resource(() => (signal) => get<Api['ListKeyFiguresResponse']>('/v1/key-figures', { signal }), ['config', 'changes']);
  const filter = $derived(router.get('filter').toLowerCase());
  const shown = $derived(figures.data?.figures.filter((one) => `${one.application} ${one.key} ${one.title} ${one.owner}`.toLowerCase().includes(filter)));
  const valueText = (value: number, unit: string) => (unit === 'hours' && value < 1 ? duration(3600 * value) : `${measure(value)} ${unitText(unit)}`);
</script>

{#each figures.data?.problems ?? [] as problem (problem)}<p class="data"><State tone="warning">{problem}</State></p>{/each}
<List of={figures} entries={shown} key={(one: KeyFigure) => `${one.application}/${one.key}@${one.environment}`} {filter}>
  {#snippet empty()}
    <Empty of="key figure" title="No key figure" command={command('schema', 'catalogue', FIGURES, '--example')} />
  {/snippet}
  {#snippet head()}<th class="wide">Key figure</th><th class="number">Value</th><th class="number">Target</th><th>State</th><th>Owner</th><th>Evidence</th>{/snippet}
  {#snippet row(one)}
    {const [tone, text] = $derived(stateOf(one))}
    {const evidence = $derived(evidenceOf(one))}
    <td class="data">
      <span class="strong">{one.title || one.key}</span>
      <div class="muted">{one.application ? `${one.application}${one.environment ? ` in ${one.environment}` : ''}` : 'the whole store'}</div>
    </td>
    <td class="number">{one.value == null ? 'none yet' : valueText(one.value, one.unit)}</td>
    <td class="number">{one.target == null ? 'none' : valueText(one.target, one.unit)}</td>
    <td class="data">{#if text}<State {tone}>{text}</State>{/if}{#if one.problem}<div class="muted">{one.problem}</div>{/if}</td>
    <td class="data">{one.owner}</td>
    <td><a href={evidence.address} aria-label="{evidence.text} behind {one.title || one.key}">{evidence.text}</a></td>
  {/snippet}
</List>
<p class="muted note">
  Figures of the store cover the last 28 days. The document <code>{FIGURES}</code> of an application gives them targets, and defines others.
</p>

<style>
  .note {
    margin-top: 16px;
  }
</style>
