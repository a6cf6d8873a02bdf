<!-- Fields for a role, and the part of the store to which it is limited. -->
<script lang="ts">
  import type { Scope } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import { readAll, type Role } from './access';
  import { scopeText } from './scope';
  import ScopeFields from './ScopeFields.svelte';

  interface Props {
    role: string;
    isLimited: boolean;
    kind: string;
    place: string;
    /** The parts for which the user manages access, if it is not the whole tenant. */
    managed: readonly Scope[];
  }
  let { role = $bindable(), isLimited = $bindable(), kind = $bindable(), place = $bindable(), managed }: Props = $props();
  const id = $props.id();

  const roles = new Resource(() => (signal) => readAll<Role>('/v1/access/role/list', 'roles', signal), ['access']);

  // A built-in role on data has a form for each application: `meridian:editor/checkout`.
  const [base = '', application = ''] = $derived(role.split('/'));
  const DATA = /^meridian:(viewer|reader|editor|approver|operator|on-call|flag-editor|flag-client|secret-reader|secret-admin)$/;
</script>

<label class="field">
  <span>Role</span>
  <input class="input" bind:value={role} required list={id} placeholder="for example meridian:reader" spellcheck="false" autocapitalize="none" />
  <datalist {id}>
    {#each roles.data ?? [] as one (one.name)}<option value={one.name}>{one.meaning}</option>{/each}
  </datalist>
</label>
{#if DATA.test(base)}
  <label class="field">
    <span>For one application <span class="muted">(optional)</span></span>
    <input
      class="input"
      value={application}
      oninput={(event) => (role = [base, event.currentTarget.value.trim()].filter(Boolean).join('/'))}
      placeholder="all applications"
      spellcheck="false"
      autocapitalize="none"
    />
  </label>
{/if}
<label class="row"><input type="checkbox" bind:checked={isLimited} />Only for a part of what the role allows</label>
{#if isLimited}<ScopeFields bind:kind bind:place />{/if}
{#if managed.length > 0}<p class="muted data">You manage access for {managed.map(scopeText).join('; ')}.</p>{/if}
