<!-- All roles with their grants. -->
<script lang="ts">
  import { Resource } from '../../api/resource.svelte';
  import Filter from '../../parts/Filter.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import Paging from '../../parts/Paging.svelte';
  import { Settled } from '../../parts/settled.svelte';
  import State from '../../parts/State.svelte';
  import { router } from '../../router.svelte';
  import { readPage, type Role } from './access';
  import { mayAssign, type MayManage } from './permissions';
  import { scopeText } from './scope';

  const { may }: { may: MayManage } = $props();

  const filter = new Settled(() => router.get('filter').trim());
  const roles = new Resource(() => {
    const page = { after: router.get('after'), text: filter.value };
    return (signal) => readPage<Role>('/v1/access/role/list', 'roles', page, signal);
  }, ['access']);
  const open = $derived(router.get('role'));
  /** Administrators of a part of the store change single grants. */
  const hasLinks = (role: Role) => !role.shipped && !may.is('rules') && mayAssign(may);
  /** Roles of the tenant come before the built-in ones. */
  const sorted = $derived((roles.data?.entries ?? []).toSorted((a, b) => Number(a.shipped) - Number(b.shipped)));
</script>

<p class="tools row main-actions">
  <Filter name="filter" label="Filter roles" others={{ after: undefined }} />
  {#if may.is('rules')}<a class="button primary" href={router.with({ do: 'role' })}>New role…</a>{/if}
</p>
<Loaded of={roles}>
  {#snippet children(page)}
    <ul>
      {#each sorted as role (role.name)}
        <li>
          <details open={role.name === open || hasLinks(role)}>
            <summary>
              <span class="strong data">{role.name}</span>
              <span class="muted data">{role.meaning || (role.parents.length > 0 ? `includes ${role.parents.join(', ')}` : '')}</span>
              {#if role.shipped}<span class="tag">built in</span>{/if}
            </summary>
            <table>
              <thead><tr><th>Grant</th><th>Effect</th><th>Verbs</th><th>On</th>{#if hasLinks(role)}<th><span class="unseen">Actions</span></th>{/if}</tr></thead>
              <tbody>
                {#each role.grants as grant (grant.number)}
                  <tr>
                    <td class="number">{grant.number}</td>
                    <td>
                      {#if grant.effect === 'EFFECT_DENY'}<State tone="bad">denies</State>{:else}<State tone="good">allows</State>{/if}
                    </td>
                    <td class="data">{grant.verbs.join(', ')}</td>
                    <td class="data">{scopeText(grant.scope)}</td>
                    {#if hasLinks(role)}
                      <td><a href={router.with({ do: 'remove-grant', of: role.name, number: String(grant.number) })} aria-label="Remove grant {grant.number} from {role.name}">remove…</a></td>
                    {/if}
                  </tr>
                {:else}<tr><td colspan="5" class="muted">no grants of its own</td></tr>{/each}
              </tbody>
            </table>
            <div class="row changes">
              <a class="button small" href={router.with({ do: 'members', of: role.name })} aria-label="Who has {role.name}?">Who has it?</a>
              {#if hasLinks(role)}
                <a class="button small" href={router.with({ do: 'grant', of: role.name })} aria-label="Add a grant to {role.name}">Add a grant…</a>
              {:else if !role.shipped && may.is('rules')}
                <a class="button small" href={router.with({ do: 'role', of: role.name })} aria-label="Edit {role.name}">Edit…</a>
                <a class="button small danger" href={router.with({ do: 'delete-role', of: role.name })} aria-label="Delete {role.name}">Delete…</a>
              {/if}
            </div>
          </details>
        </li>
      {:else}<li class="muted">No role matches “{filter.value}”</li>{/each}
    </ul>
    <Paging next={page.next} />
  {/snippet}
</Loaded>

<style>
  .changes {
    margin: 0 0 16px 16px;
  }

  li {
    border-bottom: 1px solid var(--line);
  }

  summary {
    padding: 8px 0;
    cursor: pointer;
  }

  summary span {
    margin-right: 8px;
  }

  details table {
    margin: 0 0 16px 16px;
    width: calc(100% - 16px);
  }

  td.number {
    text-align: left;
  }
</style>
