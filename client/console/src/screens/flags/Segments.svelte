<!-- The named sets of users of an application, and the flags that use them. -->
<script lang="ts">
  import Empty from '../../parts/Empty.svelte';
  import { plural } from '../../parts/format';
  import More from '../../parts/More.svelte';
  import Table from '../../parts/Table.svelte';
  import { router } from '../../router.svelte';
  import { conditionText } from './condition';
  import EditSegment from './EditSegment.svelte';
  import { type Segment, segmentPathOf } from './flag';
  import type { Overview } from './state';
  import WithStored from './WithStored.svelte';

  interface Props {
    application: string;
    environment: string;
    definitions: Overview;
    revision: number;
  }
  const { application, environment, definitions, revision }: Props = $props();

  const USERS_MAX = 5;

  let shown = $state(100);
  const segments = $derived(Object.entries(definitions.segments));
  const asked = $derived(router.get('do'));
  const edited = $derived(asked === 'edit' ? definitions.segments[router.get('of')] : undefined);
  const close = () => router.change({ do: undefined, of: undefined });

  function who({ if: condition, include = [], exclude = [], keys }: Segment): string {
    const parts = [
      condition === undefined ? '' : conditionText(condition),
      include.length > 0 ? plural(include.length, 'user') : '',
      keys ? `${keys.replace(/ keys,.*/, '')} users from a file` : '',
    ].filter(Boolean);
    return `${parts.join(', or ') || 'nobody'}${exclude.length > 0 ? `, but not ${plural(exclude.length, 'user')}` : ''}`;
  }
  const rules = $derived(Object.entries(definitions.flags).map(([name, flag]) => [name, JSON.stringify(flag.rules ?? [])] as const));
  /** The flags whose definition names the segment, also in a condition with several levels. */
  const users = (name: string) => rules.filter(([, text]) => text.includes(`"segment":${JSON.stringify(name)}`));
</script>

{#if segments.length === 0}
  <Empty title="No segments yet">
    <p>A segment is a named set of users, for example the staff. Rules of several flags can use it.</p>
    {#if definitions.mayChange}
      <button class="button primary" type="button" onclick={() => router.change({ do: 'new' })}>Create the first segment</button>
    {/if}
  </Empty>
{:else}
  <Table>
    <table>
      <thead><tr><th>Segment</th><th class="wide">Who is in it</th><th>Used by</th><th><span class="unseen">Actions</span></th></tr></thead>
      <tbody>
        {#each segments.slice(0, shown) as [name, segment] (name)}
          {const using = $derived(users(name))}
          <tr>
            <td class="data"><strong>{name}</strong>{#if segment.description}<div class="muted">{segment.description}</div>{/if}</td>
            <td class="data">{who(segment)}</td>
            <td class="data">
              {#each using.slice(0, USERS_MAX) as [flag] (flag)}<div><a href={router.to('flags', { app: application, env: environment, flag })}>{flag}</a></div>
              {:else}<span class="muted">no flag</span>{/each}
              {#if using.length > USERS_MAX}<div class="muted">and {plural(using.length - USERS_MAX, 'more flag')}</div>{/if}
            </td>
            <td class="actions">
              {#if definitions.mayChange}
                <button class="button small" type="button" aria-label="Edit {name}" onclick={() => router.change({ do: 'edit', of: name })}>Edit</button>
              {/if}
            </td>
          </tr>
        {/each}
      </tbody>
    </table>
  </Table>
  <More bind:shown all={segments.length} of="segments" />
{/if}

{#if asked === 'new'}
  <EditSegment {application} {environment} name="" names={Object.keys(definitions.segments)} {revision} onclose={close} />
{:else if edited}
  {const name = $derived(router.get('of'))}
  {#key name}
    <WithStored {application} {environment} path={segmentPathOf(name)} shown={edited}>
      {#snippet children(before, base)}
        <EditSegment {application} {environment} {name} {before} names={Object.keys(definitions.segments)} revision={base} onclose={close} />
      {/snippet}
    </WithStored>
  {/key}
{/if}
