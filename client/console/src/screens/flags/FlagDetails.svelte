<!-- One flag in one environment: its rules, who gets it, and the ways to change it. -->
<script lang="ts">
  import { write } from '../../api/json';
  import { May, onLayer } from '../../api/may.svelte';
  import { Resource } from '../../api/resource.svelte';
  import CodeDialog from '../../configuration/code/CodeDialog.svelte';
  import WaitingHere from '../../configuration/WaitingHere.svelte';
  import { clock } from '../../parts/clock.svelte';
  import { count, time } from '../../parts/format';
  import Icon from '../../parts/Icon.svelte';
  import State from '../../parts/State.svelte';
  import Table from '../../parts/Table.svelte';
  import When from '../../parts/When.svelte';
  import { router } from '../../router.svelte';
  import EditFlag from './EditFlag.svelte';
  import EditRules from './EditRules.svelte';
  import { isDisabled, isExpired, isNamed, isPublic, nextStep, pathOf, percent, readUsage, served, splitOf, staysOn } from './flag';
  import FlagHistory from './FlagHistory.svelte';
  import RollOut from './RollOut.svelte';
  import { audienceOf } from './rules';
  import { type FlagState, isInactive, stateText, toneOf } from './state';
  import Switch from './Switch.svelte';
  import Switcher from './Switcher.svelte';
  import Trial from './Trial.svelte';
  import TurnOn from './TurnOn.svelte';
  import WithStored from './WithStored.svelte';

  interface Props {
    of: FlagState;
    /** The same flag in the defaults, where it can be disabled for all environments at once, whatever they say. */
    inDefaults: FlagState | undefined;
    /** The revision at which it was read. */
    revision: number;
    /** The names of all segments. */
    segments: readonly string[];
    environments: readonly string[];
  }
  const { of, inDefaults, revision, segments, environments }: Props = $props();
  // Each by itself: requests depend on them, and `of` is replaced after every change.
  const application = $derived(of.application);
  const environment = $derived(of.environment);
  const name = $derived(of.name);
  const { flag, mayChange, mayDisable } = $derived(of);

  const place = $derived(environment ? `environment/${environment}` : 'defaults');
  const may = new May(() => ({ experiment: onLayer('write', { application, document: 'flags', place }) }));
  const where = $derived(environment || 'the defaults');

  const usage = new Resource(() => {
    const [app, env] = [application, environment];
    return (signal) => readUsage(app, env, signal);
  }, ['config']);
  const used = $derived(usage.data?.flags.find((one) => one.flag === name));
  const evaluations = $derived(used?.variants.reduce((sum, one) => sum + one.count, 0) ?? 0);

  const action = $derived(router.get('do'));
  const onclose = () => router.change({ do: undefined, share: undefined });
  const isBoolean = $derived(Object.values(flag.variants).includes(true));
  const isLaunched = $derived(!isInactive(of) && of.isUniform);
  /** Disabling it would change nothing for anybody. */
  const isDormant = $derived(isInactive(of) && !isDisabled(flag));
</script>

<div class="stack">
  <section class={['card state', { disabled: isDisabled(flag) }]}>
    <div class="answer data">
      <p class="muted">In {where} {#if isPublic(flag)}<span class="tag">public: web pages get its results</span>{/if}</p>
      <State tone={isDisabled(flag) ? 'bad' : toneOf(of)}><strong>{stateText(of)}</strong></State>
      {#if isDisabled(flag)}<Switcher {application} {environment} {name} {flag} />{/if}
    </div>
    <!-- On a phone, a kill switch below the form would look like its button. -->
    <div class={['row', { 'main-actions': action !== 'rules' }]}>
      {#if isDisabled(flag)}
        {#if mayChange && !flag.killed}<button class="button primary" type="button" onclick={() => router.change({ do: 'on' })}>Enable in {where}…</button>{/if}
        <!-- A rollout or a region can still have the feature. -->
        {#if mayDisable && !flag.killed}<button class="button" type="button" onclick={() => router.change({ do: 'off' })}>Disable again…</button>{/if}
      {:else if mayDisable && !isDormant}
        <button class="button kill" type="button" onclick={() => router.change({ do: 'off' })}><Icon name="power" />Disable in {where}…</button>
      {/if}
      {#if mayChange && !flag.killed}
        <button class={['button', { primary: isDormant && action !== 'rules' }]} type="button" onclick={() => router.change({ do: 'rollout' })}>Roll out…</button>
        {#if isBoolean && !isDisabled(flag) && !isLaunched}
          <button class="button" type="button" onclick={() => router.change({ do: 'rollout', share: '100' })}>On for everybody…</button>
        {/if}
      {/if}
      {#if flag.killed ? inDefaults?.mayChange : inDefaults?.mayDisable}
        <button class="button {flag.killed ? 'primary' : 'danger'}" type="button" onclick={() => router.change({ do: flag.killed ? 'on-everywhere' : 'off-everywhere' })}>
          {flag.killed ? 'Enable again' : 'Disable everywhere'}…
        </button>
      {/if}
    </div>
  </section>
  <WaitingHere {application} document="flags" path={pathOf(name)} />
  {#if staysOn(flag)}
    <p class="data">
      <State tone="warning">Disabling this flag does not turn the feature off: everybody then gets {flag.off}.</State>
      {#if mayChange}<a href={router.with({ do: 'details' })}>Choose another variant for that…</a>{/if}
    </p>
  {/if}
  {#if isExpired(flag)}<p class="data"><State tone="warning">It expired on {flag.expires}. Remove it from the code, and then here.</State></p>
  {:else if isLaunched && isBoolean && !!flag.rules?.length}<p class="muted">The rollout is complete here. When that is so everywhere, remove the flag from the code, and then here.</p>
  {:else if isDormant && usage.data && !used}<p class="muted">No service has asked for this flag here yet. <a href={router.with({ do: 'code' })}>Copy the code</a> for it.</p>{/if}
  {#if flag.description || flag.owner || flag.expires}
    <p class="data muted">{[flag.description, flag.owner && `owner: ${flag.owner}`, flag.expires && `needed until ${flag.expires}`].filter(Boolean).join(', ')}</p>
  {/if}

  {#if action === 'rules'}
    <WithStored {application} {environment} path={pathOf(name)} shown={flag}>
      {#snippet children(stored, base)}<EditRules {application} {environment} {name} flag={stored} revision={base} {segments} {onclose} />{/snippet}
    </WithStored>
  {:else}
    <section class="form">
      <div class="row">
        <h2>Rules</h2>
        {#if mayChange}<button class="button small" type="button" onclick={() => router.change({ do: 'rules' })}>Edit the rules</button>{/if}
      </div>
      {#if isDisabled(flag)}<p class="data">While it is disabled, everybody gets <strong>{flag.off ?? 'the default in the code'}</strong>, and no rule applies.</p>{/if}
      <Table>
        <table>
          <thead><tr><th>Rule</th><th>For</th><th class="wide">{isDisabled(flag) ? 'Serves when it is enabled' : 'Serves now'}</th></tr></thead>
          <tbody>
            {#each flag.requires ?? [] as one (one.flag)}
              <tr>
                <td class="muted">required</td>
                <td class="data">
                  users for whom <a href={router.with({ flag: one.flag, person: undefined })}>{one.flag}</a> is {one.variants.join(' or ')}
                </td>
                <td class="data">the rules below; others get {flag.off ?? flag.default ?? 'the default in the code'}</td>
              </tr>
            {/each}
            {#each Object.entries(flag.users ?? {}) as [user, variant] (user)}
              <tr><td class="muted">individual</td><td class="data">{user}</td><td class="data">{variant}</td></tr>
            {/each}
            {#each flag.rules ?? [] as rule (rule.name)}
              {const shares = $derived(splitOf(rule, clock.now))}
              {const next = $derived(nextStep(rule, clock.now))}
              <tr>
                <td class={isNamed(rule) ? 'data strong' : 'muted'}>{isNamed(rule) ? rule.name : 'unnamed'}{rule.enabled === false ? ' (skipped)' : ''}</td>
                <td class="data">{audienceOf(rule)}</td>
                <td class="data">
                  {served(rule, clock.now)}
                  {#if (rule.split?.length ?? 0) > 1 && environment && may.is('experiment')}
                    <a href={router.to('experiments', { do: 'new', app: application, env: environment, of: name, rule: rule.name })}>Measure which one is better…</a>
                  {/if}
                  {#if next}<div class="muted">{next.percent} % from {time(new Date(next.at).getTime())}</div>{/if}
                  {#if shares.length > 1 || (shares[0]?.share ?? 1) < 1}
                    <svg viewBox="0 0 100 8" preserveAspectRatio="none" aria-hidden="true">
                      {#each shares as one, index (one.variant)}
                        <rect x={100 * shares.slice(0, index).reduce((sum, before) => sum + before.share, 0)} width={100 * one.share} height="8" class={{ even: index % 2 === 1 }} />
                      {/each}
                    </svg>
                  {/if}
                </td>
              </tr>
            {/each}
            <tr><td class="muted">otherwise</td><td>everybody</td><td class="data">{flag.default ?? 'the default in the code'}</td></tr>
          </tbody>
        </table>
      </Table>
    </section>

    <Trial {application} {environment} {name} rules={flag.rules ?? []} {environments} />
  {/if}

  <section class="form">
    <div class="row">
      <h2>Variants</h2>
      {#if mayChange}<button class="button small" type="button" onclick={() => router.change({ do: 'details' })}>Edit variants and details…</button>{/if}
    </div>
    <Table>
      <table>
        <thead><tr><th>Variant</th><th class="wide">Value</th><th class="number">Evaluations</th><th class="number">Share</th></tr></thead>
        <tbody>
          {#each Object.entries(flag.variants) as [variant, value] (variant)}
            {const number = $derived(used?.variants.find((one) => one.variant === variant)?.count ?? 0)}
            <tr>
              <td class="data strong">{variant}</td>
              <td class="mono data">{write(value)}</td>
              <td class="number">{count(number)}</td>
              <td class="number">{evaluations > 0 ? percent(number / evaluations) : 'none yet'}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </Table>
    <p class="muted">
      {#if used}Last evaluated <When unixMs={used.last_unix_ms} />.{:else if usage.data}No service has evaluated this flag here.{/if}
      {#if usage.data && usage.data.counted_unix_ms > 0}Counted since {time(usage.data.counted_unix_ms)}.{/if}
      {#if usage.data && usage.data.unheard.length > 0}<span class="data">No answer from {usage.data.unheard.join(', ')}, so the last minutes may be missing.</span>{/if}
      {#if usage.problem}The usage is unknown: {usage.problem.message}{/if}
    </p>
  </section>

  <FlagHistory {application} {name} />
</div>

{#if /^(on|off)(-everywhere)?$/.test(action)}
  {#key action}<Switch {of} enables={action.startsWith('on')} everywhere={action.endsWith('-everywhere')} {onclose} />{/key}
{:else if action === 'turn-on'}
  <TurnOn {of} {onclose} />
{:else if action === 'rollout'}
  <RollOut {application} {place} {name} {flag} {revision} {onclose} />
{:else if action === 'code'}
  <CodeDialog {application} subject={{ flag: name, variant: Object.values(flag.variants)[0] }} {onclose} />
{:else if action === 'details'}
  <WithStored {application} {environment} path={pathOf(name)} shown={flag}>
    {#snippet children(stored, base)}<EditFlag {application} {environment} {name} flag={stored} revision={base} {onclose} />{/snippet}
  </WithStored>
{/if}

<style>
  .state {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    justify-content: space-between;
    gap: 12px 24px;
    background: var(--panel);
  }

  .disabled {
    border-color: var(--bad);
    background: color-mix(in srgb, var(--bad) 6%, var(--panel));
  }

  /* The kill switch stays in sight. */
  @media (width >= 640px) and (height >= 600px) {
    .state {
      position: sticky;
      z-index: 2;
      top: 0;
    }
  }

  svg {
    display: block;
    width: min(240px, 100%);
    height: 8px;
    margin-top: 4px;
    border: 1px solid var(--control);
    border-radius: 2px;
  }

  rect {
    fill: var(--link);
  }

  rect.even {
    fill: var(--control);
  }
</style>
