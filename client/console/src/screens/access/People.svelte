<!-- Everybody who has acted, with the identities that count as one person. -->
<script lang="ts">
  import type { Api } from '../../api/description';
  import { Resource } from '../../api/resource.svelte';
  import { command } from '../../parts/command';
  import Empty from '../../parts/Empty.svelte';
  import Filter from '../../parts/Filter.svelte';
  import List from '../../parts/List.svelte';
  import Paging from '../../parts/Paging.svelte';
  import { Settled } from '../../parts/settled.svelte';
  import State from '../../parts/State.svelte';
  import { router } from '../../router.svelte';
  import { readPage, type ListPage } from './access';
  import type { MayManage } from './permissions';

  type Person = Api['Person'];

  const { may }: { may: MayManage } = $props();

  /** Pages can be short or empty, and users are on other pages than everybody else. */
  const ENOUGH = 100;
  const REQUESTS_MAX = 10;

  async function read(after: string, text: string, signal: AbortSignal): Promise<ListPage<Person>> {
    const found: ListPage<Person> = { entries: [], next: after };
    for (let count = 0; count < REQUESTS_MAX; count++) {
      const page = await readPage<Person>('/v1/access/person/list', 'people', { after: found.next, text }, signal);
      found.entries.push(...page.entries);
      found.next = page.next;
      if (!found.next || found.entries.length >= ENOUGH) break;
    }
    return found;
  }

  const filter = new Settled(() => router.get('filter').trim());
  const people = new Resource(() => {
    const [after, text] = [router.get('after'), filter.value];
    return (signal) => read(after, text, signal);
  }, ['access']);
  const nameOf = (person: Person) => person.identities[0]?.identity ?? '';
</script>

<p class="tools row"><Filter name="filter" label="Filter people" others={{ after: undefined }} /></p>
<List of={people} entries={people.data?.entries} key={nameOf} filter={filter.value}>
  {#snippet empty()}
    <Empty title="Nobody has acted yet" command={command('access', 'user', 'list')}>
      <p>Users appear here, and people from an identity provider once they have used a role.</p>
    </Empty>
  {/snippet}
  {#snippet head()}<th>Identities</th><th>State</th><th><span class="unseen">Actions</span></th>{/snippet}
  {#snippet row(person)}
    {const action = $derived(person.disabled ? 'Enable' : 'Disable')}
    <td class="data">
      {#each person.identities as { identity, display_name: shown, unlink_requested_by: requester } (identity)}
        <div>{shown ? `${shown} (${identity})` : identity}{requester ? `, which ${requester} asks to unlink` : ''}</div>
      {/each}
    </td>
    <td>
      {#if person.disabled}<State tone="neutral">disabled</State>
      {:else if person.human}<State tone="good">person</State>
      {:else}<State tone="neutral">service</State>{/if}
    </td>
    <td class="actions">
      {#if may.is('credentials')}
        <a class="button quiet small" href={router.with({ do: action.toLowerCase(), of: nameOf(person) })} aria-label="{action} {nameOf(person)}">{action}…</a>
      {/if}
    </td>
  {/snippet}
</List>
<Paging next={people.data?.next ?? ''} />
