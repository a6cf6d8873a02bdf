<!-- What went wrong, and what to do. If something is not allowed: what, and who can permit it. -->
<script lang="ts">
  import { connection } from '../api/connection.svelte';
  import { Holders } from '../api/holders.svelte';
  import { NOT_KNOWN } from '../api/request';
  import type { ProblemBody } from '../hub/protocol';
  import { router } from '../router.svelte';
  import { forbidden } from './forbidden';
  import Names from './Names.svelte';
  import State from './State.svelte';

  const { problem, children }: { problem: ProblemBody; children?: import('svelte').Snippet } = $props();
  const isTemporary = $derived(problem.status === 0 || problem.status >= 500);
  const heading = $derived.by(() => {
    if (problem.code === NOT_KNOWN) return 'Not known whether this was done';
    if (problem.status === 0) return 'No answer';
    if (problem.status === 403) return 'Not allowed';
    if (problem.status === 404) return 'Not found';
    return isTemporary ? 'Not available now' : 'Not possible';
  });
  const missing = $derived(problem.status === 403 ? forbidden(problem) : undefined);
  const administrators = new Holders(() => missing && { verbs: ['policy.write'], scope: missing.scope });
  const permitting = $derived(administrators.with('policy.write'));
  /** Some permissions exclude each other, so administrators cannot have all of them. */
  const isAdministrator = $derived(permitting.some(({ name }) => `user:${name}` === connection.actor));
</script>

<div class="problem" role="alert">
  <State tone={isTemporary ? 'warning' : 'bad'}><strong>{heading}</strong></State>
  {#if missing}
    <p class="data">{missing.text}</p>
    {#if isAdministrator}<p>You can permit it to somebody in <a href={router.to('access', { view: 'users' })}>Access</a>.</p>
    {:else if permitting.length > 0}<p class="data"><Names of={permitting} others={administrators.others} /> can permit it.</p>{/if}
    {@render children?.()}
    <details class="muted">
      <summary>Details</summary>
      <p class="data">{problem.message} {problem.hint}</p>
      <p class="code">{problem.code}</p>
    </details>
  {:else}
    <p class="data">{problem.message}</p>
    {#if problem.hint}<p class="data muted">{problem.hint}</p>{/if}
    {@render children?.()}
    <p class="muted code">{problem.code}</p>
  {/if}
</div>

<style>
  .problem {
    display: grid;
    gap: 4px;
    padding: 12px 16px;
    border: 1px solid var(--line);
    border-radius: 8px;
  }

  p {
    white-space: pre-wrap;
  }

  summary {
    cursor: pointer;
  }

  .code {
    font: 11px/16px var(--mono);
  }
</style>
