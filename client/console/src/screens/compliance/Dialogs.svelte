<!-- The dialogs for the opened result: confirming it, and accepting that it fails. -->
<script lang="ts">
  import Action from '../../parts/Action.svelte';
  import { command, option } from '../../parts/command';
  import { Fields } from '../../parts/fields.svelte';
  import { personOf } from '../../parts/format';
  import { connection } from '../../api/connection.svelte';
  import { router } from '../../router.svelte';
  import { itemOf, PATH, type Result } from './control';

  interface Props {
    results: readonly Result[];
    keyOf: (result: Result) => string;
    ondone: () => void;
  }
  const { results, keyOf, ondone }: Props = $props();

  const action = $derived(router.get('do'));
  const result = $derived(results.find((one) => keyOf(one) === router.get('of')));
  const isAttested = $derived(action === 'attest');
  const close = () => router.change({ do: undefined });

  const me = connection.access.state === 'signed-in' ? personOf(connection.access.actor) : '';
  const form = new Fields('compliance', { owner: me, text: '', expires: '' });
  const fields = $derived(form.values);
  const today = new Date().toISOString().slice(0, 10);

  function finish(): void {
    ondone();
    close();
  }
</script>

{#if result && action === 'end-exception'}
  {const { control, environment } = $derived(result)}
  <Action
    title="Stop accepting {control}{environment ? ` in ${environment}` : ''}"
    action="Stop accepting it"
    path="{PATH}/withdraw"
    body={{ control, environment, exception: true }}
    commands={[command('compliance', 'withdraw', control, ...option('env', environment), '--exception')]}
    ondone={finish}
    onclose={close}
  >
    <p class="muted">The control counts as failed again.</p>
  </Action>
{:else if result && (isAttested || action === 'except')}
  {const { control, environment } = $derived(result)}
  {const item = $derived(isAttested ? itemOf(result) : '')}
  {const [owner, text, expires] = $derived([fields.owner.trim(), fields.text.trim(), fields.expires])}
  <Action
    title="{isAttested ? 'Confirm' : 'Accept'} {control}{environment ? ` in ${environment}` : ''}"
    action={isAttested ? 'Confirm it' : 'Accept it until then'}
    path="{PATH}/{isAttested ? 'attestations' : 'exceptions'}"
    body={owner && text && (isAttested || expires) ? { control, environment, owner, expires, ...(isAttested ? { item, statement: text } : { reason: text }) } : undefined}
    commands={[
      command('compliance', isAttested ? 'attest' : 'except', control, ...option('env', environment), ...option('item', item), '--owner', owner || 'ann', isAttested ? '--statement' : '--reason', text || '…', ...option('expires', expires)),
    ]}
    {form}
    ondone={finish}
    onclose={close}
  >
    <ul class="data">{#each (result.status === 'fail' ? result.failures.filter((one) => one.includes(item)) : result.open).slice(0, item ? 1 : 5) as one, place (place)}<li>{one}</li>{/each}</ul>
    <label class="field"><span>{isAttested ? 'What did you check?' : 'Why is it acceptable?'}</span><textarea class="input" rows="3" bind:value={fields.text}></textarea></label>
    <label class="field"><span>Responsible person</span><input class="input" bind:value={fields.owner} spellcheck="false" /></label>
    <label class="field">
      <span>{isAttested ? 'Counts until' : 'Until'}</span>
      <input class="input" type="date" bind:value={fields.expires} min={today} />
      <span class="muted">{isAttested ? 'Without a date: as long as possible. ' : ''}At most a year.</span>
    </label>
  </Action>
{/if}
