<!-- Creates a tenant, or changes its limits. -->
<script lang="ts">
  import { path } from '../../api/request';
  import Action from '../../parts/Action.svelte';
  import { clusterCommand, option } from '../../parts/command';
  import { Fields } from '../../parts/fields.svelte';
  import type { Tenant } from './tenant';

  const { tenant, onclose }: { tenant: Tenant | undefined; onclose: () => void } = $props();

  const MIB = 1 << 20;
  const DAY = 86_400;

  const before = $derived(tenant);
  const stored = () => ({
    name: before?.name ?? '',
    administrator: '',
    mebibytes: before?.quota.bytes ? before.quota.bytes / MIB : undefined,
    keys: before?.quota.keys || undefined,
    requests: before?.quota.requests_per_second || undefined,
    days: before?.retention.seconds ? before.retention.seconds / DAY : undefined,
  });
  const form = new Fields((() => `tenant ${before?.name ?? ''}`)(), stored);
  const fields = $derived(form.values);

  const limits = $derived({
    quota: {
      bytes: Math.round((fields.mebibytes ?? 0) * MIB),
      keys: fields.keys ?? 0,
      watchers: before?.quota.watchers ?? 0,
      requests_per_second: fields.requests ?? 0,
    },
    retention: { revisions: before?.retention.revisions ?? 0, seconds: Math.round((fields.days ?? 0) * DAY) },
  });
  const body = $derived.by(() => {
    if (before) return form.isTouched ? limits : undefined;
    return fields.name ? { name: fields.name, administrator: fields.administrator, ...limits } : undefined;
  });
  const shownCommand = $derived.by(() => {
    const { quota, retention } = limits;
    // Limits that are not changed can be left out.
    const number = (name: string, value: number, old = 0) => (value === old ? [] : option(name, String(value)));
    return clusterCommand(
      ...['tenant', before ? 'quota' : 'create', fields.name || 'team-a'],
      ...option('admin', fields.administrator),
      ...number('bytes', quota.bytes, before?.quota.bytes),
      ...number('keys', quota.keys, before?.quota.keys),
      ...number('requests-per-second', quota.requests_per_second, before?.quota.requests_per_second),
      ...(retention.seconds === (before?.retention.seconds ?? 0) ? [] : option('keep-for', `${retention.seconds}s`)),
    );
  });
</script>

<Action
  title={before ? `Limits of ${before.name}` : 'New tenant'}
  action={before ? 'Save' : 'Create'}
  method={before ? 'PUT' : 'POST'}
  path={before ? path`/v1/tenants/${before.name}` : '/v1/tenants'}
  {body}
  commands={[shownCommand]}
  {form}
  {onclose}
>
  {#if !before}
    <label class="field">
      <span>Name</span>
      <input class="input" bind:value={fields.name} required pattern="[a-z0-9][a-z0-9_.\-]*" maxlength="63" spellcheck="false" />
      <span class="muted">Letters a to z, digits, and - _ . after the first one</span>
    </label>
    <label class="field">
      <span>First administrator</span>
      <input class="input" bind:value={fields.administrator} placeholder="spiffe://example.org/ann" spellcheck="false" autocapitalize="none" />
      <span class="muted">The name in a client certificate. In production mode, nobody else has access to a new tenant.</span>
    </label>
  {/if}
  <label class="field">
    <span>Size, in MiB</span>
    <input class="input" type="number" min="0" step="any" bind:value={fields.mebibytes} placeholder="no limit" />
  </label>
  <label class="field">
    <span>Number of keys</span>
    <input class="input" type="number" min="0" bind:value={fields.keys} placeholder="no limit" />
  </label>
  <label class="field">
    <span>Requests per second on each member</span>
    <input class="input" type="number" min="0" bind:value={fields.requests} placeholder="no limit" />
  </label>
  <label class="field">
    <span>History, in days</span>
    <input class="input" type="number" min="0" step="any" bind:value={fields.days} placeholder="all history is kept" />
  </label>
</Action>
