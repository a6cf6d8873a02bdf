<!-- The environments that a change reaches, protected and frozen ones first, and the versions of secrets that they get. -->
<script lang="ts">
  import type { Plan, SecretVersion } from '../api/configuration';
  import { count } from '../parts/format';
  import { isGuarded } from './effects';

  const { plan, hidesVersions = false }: { plan: Plan; hidesVersions?: boolean } = $props();

  /** Of the environments without protection. */
  const NAMED_MAX = 12;

  const guarded = $derived((plan.environments ?? []).filter(isGuarded));
  const others = $derived((plan.environments ?? []).filter((one) => !isGuarded(one)).map((one) => one.name));
  const versionText = (version: SecretVersion | undefined) => (version ? `version ${version.version} of ${version.name}` : 'no value');
  /** Environments that get the same version instead of the same one. */
  const secrets = $derived.by(() => {
    const groups = new Map<string, { name: string; before: string; after: string; environments: string[] }>();
    for (const { name, environment, ...sides } of hidesVersions ? [] : (plan.secrets ?? [])) {
      const one = { name, before: versionText(sides.before), after: versionText(sides.after) };
      const group = groups.get(JSON.stringify(one)) ?? { ...one, environments: [] };
      group.environments.push(environment || 'the defaults');
      groups.set(JSON.stringify(one), group);
    }
    return [...groups];
  });
</script>

{#if guarded.length + others.length > 0}
  <p class="data">
    Reaches
    {#each guarded as one, place (one.name)}<strong>{one.name} ({[one.approvals_needed > 0 && 'protected', one.frozen && 'frozen'].filter(Boolean).join(', ')})</strong>{place + 1 < guarded.length + others.length ? ', ' : ''}{/each}{others.slice(0, NAMED_MAX).join(', ')}{others.length > NAMED_MAX ? ` and ${count(others.length - NAMED_MAX)} more` : ''}
  </p>
{/if}
{#each secrets as [key, { name, before, after, environments }] (key)}
  <section>
    <h3 class="data">Secret {name} <span class="muted">in {environments.join(', ')}</span></h3>
    <p class="data">{before} → <strong>{after}</strong></p>
  </section>
{/each}
