<!-- One secret: its versions, the documents that use it, and its value for a short time. -->
<script lang="ts">
  import type { Api } from '../../api/description';
  import { May } from '../../api/may.svelte';
  import { post, Problem } from '../../api/request';
  import { Resource } from '../../api/resource.svelte';
  import TransferDialog from '../../configuration/TransferDialog.svelte';
  import Action from '../../parts/Action.svelte';
  import Copy from '../../parts/Copy.svelte';
  import Loaded from '../../parts/Loaded.svelte';
  import ProblemNote from '../../parts/ProblemNote.svelte';
  import Screen from '../../parts/Screen.svelte';
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import PutSecret from './PutSecret.svelte';
  import EditRotation from './EditRotation.svelte';
  import { intervalText, readRotations, rotationCommand } from './rotation';
  import { parts, questions, reveal, secretCommand } from './secret';
  import SecretAction from './SecretAction.svelte';

  const { name }: { name: string } = $props();

  /** A shown value disappears after this time. */
  const SHOWN_MS = 30_000;

  const secret = new Resource(
    () => (signal) => post<Api['ShowSecretResponse']>('/v1/secrets/show', { name }, { signal }),
    ['secrets', 'config'],
  );
  const rotations = new Resource(() => readRotations, ['secrets', 'config']);
  const rotation = $derived(rotations.data?.get(name));
  const may = new May(() => questions(name));
  let shown = $state.raw<{ version: number; value: string }>();
  let problem = $state.raw<Problem>();

  /** The dialog that is open. */
  const asked = $derived(router.get('do'));
  const ask = (action: string, version?: number) => router.change({ do: action, version: version ? String(version) : undefined });
  const close = () => router.change({ do: undefined, version: undefined });
  const finish = () => (close(), secret.refresh());
  const finishRotation = () => (close(), rotations.refresh(), secret.refresh());

  $effect(() => {
    if (!shown) return;
    const timer = setTimeout(() => (shown = undefined), SHOWN_MS);
    return () => clearTimeout(timer);
  });

  async function show(version: number): Promise<void> {
    problem = undefined;
    try {
      shown = { version, value: await reveal(name, version) };
    } catch (error) {
      problem = Problem.from(error);
    }
  }
</script>

<Screen title={name} command={secretCommand('show', name)}>
  {#snippet actions()}
    <a class="button quiet" href={router.to('secrets')}>All secrets</a>
    {#if may.is('write')}
      <button class="button primary" type="button" onclick={() => ask('put')}>New value</button>
      <button class="button" type="button" onclick={() => ask('rotate')}>Rotate</button>
      <button class="button" type="button" onclick={() => ask('copy')}>Copy…</button>
      {#if may.is('delete')}<button class="button" type="button" onclick={() => ask('rename')}>Rename…</button>{/if}
    {/if}
    {#if may.is('delete')}
      <button class="button danger" type="button" onclick={() => ask('delete')}>Delete</button>
    {/if}
  {/snippet}

  {#if problem}<ProblemNote {problem} />{/if}
  <Loaded of={secret}>
    {#snippet children(data)}
      <div class="stack">
        <Table>
          <table>
            <thead><tr><th>Version</th><th>State</th><th>Created</th><th class="wide">Value</th><th><span class="unseen">Actions</span></th></tr></thead>
            <tbody>
              {#each data.secret.versions.toReversed() as version (version.number)}
                <tr>
                  <td class="strong">{version.number}</td>
                  <td>
                    {#if version.label === 'CURRENT'}<State tone="good">in use</State>
                    {:else}<State tone="neutral">{version.label.toLowerCase() || 'old'}</State>{/if}
                  </td>
                  <td><When unixMs={version.created_unix_ms} /></td>
                  <td>
                    {#if shown?.version === version.number}<code class="data value">{shown.value || '(empty)'}</code>
                    {:else}<span class="muted">hidden</span>{/if}
                  </td>
                  <td class="number">
                    {#if may.is('reveal')}
                      <Copy text={() => reveal(name, version.number)} what="value of version {version.number}" />
                      {#if shown?.version === version.number}
                        <button class="button quiet small" type="button" onclick={() => (shown = undefined)}>Hide</button>
                      {:else}
                        <button class="button quiet small" type="button" onclick={() => show(version.number)}>Show for 30 s</button>
                      {/if}
                    {/if}
                    {#if version.label !== 'CURRENT' && may.is('write')}
                      <button class="button quiet small" type="button" onclick={() => ask('rollback', version.number)}>Use again</button>
                    {/if}
                  </td>
                </tr>
              {/each}
            </tbody>
          </table>
        </Table>
        <p class="muted">Showing and copying a value is recorded in the audit trail.</p>
        <section class="form">
          <div class="row">
            <h2>Rotation</h2>
            {#if may.is('write') && may.is('rotate')}
              <button class="button small" type="button" onclick={() => ask('schedule')}>{rotation ? 'Change' : 'Rotate it on a schedule'}…</button>
              {#if rotation}
                <button class="button small" type="button" onclick={() => ask('pause')}>{rotation.paused ? 'Resume' : 'Pause'}…</button>
                <button class="button small" type="button" onclick={() => ask('unschedule')}>End…</button>
              {/if}
            {/if}
          </div>
          {#if rotation}
            {const every = $derived(intervalText(rotation.policy?.interval_seconds ?? 0))}
            <p class="data">
              {#if rotation.paused}<State tone="warning">paused</State>
              {:else if rotation.next_unix_ms > 0}Every {every.number} {every.unit}, next <When unixMs={rotation.next_unix_ms} />
              {:else}On request{/if}{rotation.policy?.target ? `, with the target ${rotation.policy.target}` : ''}
            </p>
            {#if rotation.problem}<p class="data"><State tone="bad">{rotation.problem.explanation}</State></p>{/if}
          {:else if rotations.data}<p class="muted">The value changes only if somebody stores another one.</p>{/if}
        </section>
        <section class="form">
          <h2>Used by</h2>
          <ul>
            {#each data.used_by as document (document)}
              {const [, app, doc] = $derived(/^([^/\s]+)\/([^/\s]+)$/.exec(document) ?? [])}
              <li class="data">{#if app && doc}<a href={router.to('documents', { app, doc })}>{document}</a>{:else}{document}{/if}</li>
            {:else}<li class="muted">No document that you may see refers to <code>{'${secret:'}{name.replace(/@.*/, '')}{'}'}</code>.</li>{/each}
          </ul>
        </section>
      </div>
    {/snippet}
  </Loaded>
</Screen>

{#if asked === 'put' && secret.data}
  <PutSecret {name} onclose={finish} />
{:else if asked === 'copy' || asked === 'rename'}
  {const [from, place] = $derived(parts(name))}
  <TransferDialog
    kind="secret"
    {from}
    isRenaming={asked === 'rename'}
    place={place ? `environment/${place}` : 'defaults'}
    onclose={(renamed) => (renamed ? router.open(router.to('secrets', { name: name.replace(from, () => renamed) })) : close())}
  />
{:else if asked === 'rotate'}
  <!-- A rotation also changes the credential in the system that checks it. -->
  <SecretAction
    secret={name}
    isReplacement
    title="Replace the value with a new one?"
    action="Rotate now"
    path={rotation ? '/v1/rotations/run' : '/v1/secrets/rotate'}
    body={rotation ? { secret: name } : { name }}
    commands={[rotation ? rotationCommand('run', name) : secretCommand('rotate', name)]}
    obstacle={rotations.data ? undefined : 'It is not known yet whether another system must change the value, too.'}
    onclose={close}
    ondone={finish}
  >
    <p class="muted">Services that follow documents with this secret receive it. The old value stays available as the previous version.</p>
    {#if !rotation}<p><State tone="warning">A system that checks this value, such as a database, does not learn the new one.</State></p>{/if}
  </SecretAction>
{:else if asked === 'schedule' && rotations.data}
  <EditRotation secret={name} {rotation} onclose={close} ondone={finishRotation} />
{:else if asked === 'pause' && rotation}
  <Action
    title={rotation.paused ? 'Continue the rotation?' : 'Pause the rotation?'}
    action={rotation.paused ? 'Resume' : 'Pause'}
    path="/v1/rotations/pause"
    body={{ secret: name, paused: !rotation.paused }}
    commands={[rotationCommand(rotation.paused ? 'resume' : 'pause', name)]}
    onclose={close}
    ondone={finishRotation}
  >
    <p class="muted">{rotation.paused ? 'The value is replaced again on its schedule.' : 'The value stays the same until somebody resumes the rotation. One that has begun is finished.'}</p>
  </Action>
{:else if asked === 'unschedule' && rotation}
  <SecretAction
    secret={name}
    title="End the rotation?"
    action="End the rotation"
    isDangerous
    path="/v1/rotations/remove"
    body={{ secret: name }}
    commands={[rotationCommand('remove', name)]}
    onclose={close}
    ondone={finishRotation}
  >
    <p class="muted">The secret keeps its value, which is not replaced any more.</p>
  </SecretAction>
{:else if asked === 'rollback'}
  <SecretAction
    secret={name}
    isReplacement
    title="Use version {router.get('version')} again?"
    action="Use version {router.get('version')}"
    path="/v1/secrets/rollback"
    body={{ name, version: Number(router.get('version')) }}
    commands={[secretCommand('rollback', name, router.get('version'))]}
    onclose={close}
    ondone={finish}
  >
    <p class="muted">Services that follow documents with this secret receive its value.</p>
  </SecretAction>
{:else if asked === 'delete'}
  <SecretAction
    secret={name}
    title="Delete this secret with all versions?"
    action="Delete"
    isDangerous
    path="/v1/secrets/delete"
    body={{ name }}
    commands={[secretCommand('delete', name)]}
    onclose={close}
    ondone={() => router.open(router.to('secrets'))}
  >
    <p class="muted">This is only possible while no document refers to it.</p>
  </SecretAction>
{/if}

<style>
  .value {
    white-space: pre-wrap;
  }

  td.number {
    white-space: nowrap;
  }
</style>
