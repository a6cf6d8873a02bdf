<!-- Adds a correction to the bill of a month. -->
<script lang="ts">
  import Action from '../../parts/Action.svelte';
  import { clusterCommand } from '../../parts/command';
  import { Fields } from '../../parts/fields.svelte';

  interface Props {
    month: string;
    tenant: string;
    number: number;
    currency: string;
    onclose: () => void;
  }
  const { month, tenant, number, currency, onclose }: Props = $props();

  // An earlier tenant can have had the same name.
  const selector = $derived(`${tenant}#${number}`);

  const form = new Fields((() => `correction ${month} ${tenant}`)(), { amount: '', reason: '' });
  const fields = $derived(form.values);
  const isAmount = $derived(/^-?\d+(\.\d+)?$/.test(fields.amount.trim()));
</script>

<Action
  title="Correct the costs of {tenant} in {month}"
  action="Add the correction"
  path="/v1/costs/corrections"
  body={isAmount && fields.reason.trim() ? { month, tenant: selector, amount: fields.amount.trim(), reason: fields.reason.trim() } : undefined}
  commands={[clusterCommand('cost', 'correct', selector, fields.amount.trim() || '-12.50', '--month', month, '--reason', fields.reason.trim() || 'outage of the 3rd')]}
  {form}
  {onclose}
>
  <label class="field">
    <span>Amount in {currency}</span>
    <input class="input" bind:value={fields.amount} inputmode="decimal" placeholder="-12.50" aria-invalid={fields.amount !== '' && !isAmount} />
    <span class="muted">A negative amount is a credit.</span>
  </label>
  <label class="field"><span>Reason</span><input class="input" bind:value={fields.reason} placeholder="It is on the bill" /></label>
</Action>
