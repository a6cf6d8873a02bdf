<!-- Who has disabled a flag, when, and why. -->
<script lang="ts">
  import { readApplied } from '../../api/configuration';
  import { Resource } from '../../api/resource.svelte';
  import { authorOf } from '../../parts/format';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import { type Flag, readSwitcher } from './flag';

  const { application, environment, name, flag }: { application: string; environment: string; name: string; flag: Flag } = $props();

  const isKilled = $derived(!!flag.killed);
  const switched = new Resource(() => {
    const [app, env, wanted, killed] = [application, environment, name, isKilled];
    return async (signal) => {
      const stamp = await readSwitcher(app, env, wanted, { killed }, signal);
      // The change may have expired, or contain more than the user may read.
      return stamp && { stamp, change: await readApplied(stamp.change, signal).catch(() => undefined) };
    };
  }, ['config']);
</script>

{#if switched.data}
  {const { stamp, change } = $derived(switched.data)}
  <p class="data">
    Disabled by <bdi class="strong">{authorOf(stamp)}</bdi>, <When unixMs={stamp.unix_ms} />{#if change}: <a href={router.to('changes', { applied: change.id })}>{change.reason || 'without a reason'}</a>{/if}
  </p>
{/if}
