<!-- Approves the next step of a rollout, or resumes it. -->
<script lang="ts">
  import { type Snippet, untrack } from 'svelte';

  import { path, send } from '../../api/request';
  import { command } from '../../parts/command';
  import FormDialog from '../../parts/FormDialog.svelte';
  import { audience, progress, type Rollout } from './rollout';

  interface Props {
    rollout: Rollout;
    verb: 'approve' | 'resume';
    /** The effect of the rollout's change. */
    effect: Snippet;
    isReviewed: boolean;
    onclose: () => void;
  }
  const { rollout, verb, effect, isReviewed, onclose }: Props = $props();

  /** The decision covers the state in which the dialog has opened. Later, the next step would be another one. */
  const seen = untrack(() => rollout);
  const next = seen.plan?.steps[seen.step];
  const lastTransition = ({ transitions }: Rollout) => transitions.at(-1)?.unix_ms;
  const hasMoved = $derived(lastTransition(rollout) !== lastTransition(seen));

  async function submit(): Promise<void> {
    await send('POST', `${path`/v1/rollouts/${seen.change}`}/${verb}`, { query: { seen_unix_ms: lastTransition(seen) } });
    onclose();
  }
</script>

<FormDialog
  title={verb === 'approve' ? 'Approve the next step?' : 'Resume this rollout?'}
  action={verb === 'approve' ? 'Approve' : 'Resume'}
  isComplete={isReviewed}
  obstacle={hasMoved ? 'The rollout has changed meanwhile. Close this dialog to see its state.' : undefined}
  commands={[command('rollout', verb, seen.change)]}
  {effect}
  {submit}
  {onclose}
>
  <p class="data">It is {seen.status}, {progress(seen)}.</p>
  {#if seen.explanation}<p class="data">{seen.explanation}</p>{/if}
  {#if seen.step > 0}<p class="data">The next step reaches <strong>{next ? audience(next) : 'all instances'}</strong>.</p>{/if}
</FormDialog>
