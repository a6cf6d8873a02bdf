<!-- Assigns a role to a user, certificate, JWT, group or token, or removes it. -->
<script lang="ts">
  import { May, type Scope } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import { command } from '../../parts/command';
  import { Fields } from '../../parts/fields.svelte';
  import { router } from '../../router.svelte';
  import { nameOf, readAll, subjectOf, type User } from './access';
  import ChangeRules from './ChangeRules.svelte';
  import RoleFields from './RoleFields.svelte';
  import { scopeFields, scopeKindOf } from './scope';

  interface Props {
    /** The subject as people write it; empty if the user types it. */
    subject: string;
    /** The suggested role. */
    role?: string;
    isRemoval?: boolean;
    managed: readonly Scope[];
    onclose: () => void;
  }
  const { subject, role = '', isRemoval = false, managed, onclose }: Props = $props();

  const [begun, verb] = (() => [{ subject, role, managed }, isRemoval ? 'remove' : 'add'] as const)();
  const form = new Fields(`${verb} role ${begun.subject}`, {
    subject: begun.subject,
    role: begun.role,
    isLimited: begun.managed.length > 0,
    ...scopeFields(begun.managed[0]),
    until: '',
  });
  const fields = $derived(form.values);
  const id = $props.id();
  /** Suggested names. */
  const users = new Resource(() => (subject ? undefined : (signal) => readAll<User>('/v1/access/user/list', 'users', signal)), ['access']);

  const scope = $derived(fields.isLimited ? scopeKindOf(fields.kind) : undefined);
  const until = $derived(!isRemoval && fields.until ? new Date(fields.until) : undefined);
  const body = $derived.by(() => {
    if (!fields.subject || !fields.role) return undefined;
    const limited = { role: fields.role, ...(scope && { scope: scope.scope(fields.place) }) };
    const to = { subject: subjectOf(fields.subject) };
    return isRemoval ? { ...to, ...limited } : { ...to, assignment: { ...limited, ...(until && { not_after_unix_ms: until.getTime() }) } };
  });
  const shownCommand = $derived(
    command(
      ...['access', 'bind', verb, fields.subject ? nameOf(subjectOf(fields.subject)) : 'ann', fields.role || 'meridian:reader'],
      ...(scope?.words(fields.place) ?? []),
      ...(until ? ['--until', until.toISOString().replace(/\.\d+Z$/, 'Z')] : []),
    ),
  );
  const title = $derived(isRemoval ? 'Remove a role' : subject ? `Role for ${subject}` : 'Assign a role');

  const may = new May(() => ({ users: { verb: 'auth.read' } }));
  /** The roles of a user are not among those of groups and certificates, so the page continues where the result is. */
  function showResult(): void {
    const { kind, name } = subjectOf(fields.subject);
    if (router.get('view') === 'bindings' && kind === 'SUBJECT_KIND_USER' && may.is('users')) router.open(router.to('access', { view: 'users', filter: name }));
    else onclose();
  }
</script>

<ChangeRules
  {title}
  action={isRemoval ? 'Remove' : 'Assign'}
  isDangerous={isRemoval}
  path={isRemoval ? '/v1/access/unbind' : '/v1/access/bind'}
  {body}
  preview={isRemoval ? 'unbind' : 'bind'}
  commands={[shownCommand]}
  {form}
  ondone={showResult}
  {onclose}
>
  {#if !subject}
    <label class="field">
      <span>{isRemoval ? 'From' : 'To'}</span>
      <input class="input" bind:value={fields.subject} required list={id} placeholder="ann or group:idp|team-a" spellcheck="false" autocapitalize="none" />
      <span class="muted">a user, <code>group:issuer|name</code>, <code>jwt:issuer|name</code>, <code>spiffe://…</code> or <code>certificate:NAME</code></span>
      <datalist {id}>{#each users.data ?? [] as one (one.name)}<option value={one.name}></option>{/each}</datalist>
    </label>
  {/if}
  <RoleFields bind:role={fields.role} bind:isLimited={fields.isLimited} bind:kind={fields.kind} bind:place={fields.place} {managed} />
  {#if isRemoval}
    <p class="muted">Without a part, all assignments of the role are removed.</p>
  {:else}
    <label class="field">
      <span>Until</span>
      <input class="input" type="datetime-local" bind:value={fields.until} />
      <span class="muted">Without a time it has no end.</span>
    </label>
  {/if}
</ChangeRules>
