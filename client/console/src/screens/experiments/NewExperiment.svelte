<!-- Creates an experiment with a rule that splits its users among variants. -->
<script lang="ts">
  import { readEnvironments, readFlagApplications } from '../../api/configuration';
  import { Resource } from '../../api/resource.svelte';
  import { suggestOnly } from '../../configuration/suggestion.svelte';
  import Action from '../../parts/Action.svelte';
  import { command } from '../../parts/command';
  import { Fields } from '../../parts/fields.svelte';
  import Icon from '../../parts/Icon.svelte';
  import { router } from '../../router.svelte';
  import { readDefinitions } from '../flags/flag';
  import { titleOf } from '../flags/rules';

  const { onclose }: { onclose: () => void } = $props();

  const KINDS: Record<string, string> = {
    conversion: 'share of the users with the event',
    sum: 'sum of its values for each user',
    ratio: 'values in relation to another event',
    quantile: 'value below which 95 % are',
  };

  const form = new Fields('experiment', {
    application: router.get('app'),
    environment: router.get('env'),
    flag: router.get('of'),
    rule: router.get('rule'),
    control: '',
    name: router.get('of'),
    hypothesis: '',
    metrics: [{ event: '', kind: 'conversion', denominator: '', decrease: false, guardrail: false }],
  });
  const fields = $derived(form.values);

  const applications = new Resource(
    () => readFlagApplications,
    ['config'],
  );
  suggestOnly(() => applications.data, (only) => (form.values.application ||= only));
  const environments = new Resource(() => async (signal) => (await readEnvironments(signal)).map((one) => one.name), ['config']);
  const definitions = new Resource(() => {
    const { application, environment } = fields;
    return application && environment ? (signal) => readDefinitions(application, environment, signal) : undefined;
  }, ['config']);

  /** Only a rule that splits users can be measured. */
  const splits = $derived(
    Object.entries(definitions.data?.flags ?? {}).flatMap(([flag, { rules }]) =>
      (rules ?? []).flatMap((rule) => (rule.split && rule.split.length > 1 ? [{ flag, rule: rule.name, title: titleOf(rule), variants: rule.split.map(([variant]) => variant) }] : [])),
    ),
  );
  const chosen = $derived(splits.find((one) => one.flag === fields.flag && one.rule === fields.rule));
  const control = $derived(chosen?.variants.includes(fields.control) ? fields.control : (chosen?.variants[0] ?? ''));
  const name = $derived(fields.name.trim() || fields.flag);
  const metrics = $derived(fields.metrics.filter((one) => one.event.trim()));
  const isComplete = $derived(!!chosen && name !== '' && metrics.length > 0 && metrics.every((one) => one.kind !== 'ratio' || one.denominator.trim()));
  const body = $derived(
    chosen && isComplete
      ? {
          experiment: `${fields.application}/${name}`,
          definition: {
            environment: fields.environment,
            flag: chosen.flag,
            rule: chosen.rule,
            control,
            hypothesis: fields.hypothesis,
            metrics: metrics.map(({ event, kind, denominator, decrease, guardrail }) => ({
              name: event.trim(),
              kind,
              ...(kind === 'ratio' && { denominator: denominator.trim() }),
              ...(kind === 'quantile' && { quantile: 0.95 }),
              decrease,
              guardrail,
            })),
          },
        }
      : undefined,
  );

  function choose(value: string): void {
    const one = splits[Number(value)];
    if (!one) return;
    Object.assign(fields, { flag: one.flag, rule: one.rule, name: fields.name || one.flag });
  }

  /** As `--metric` of the command line takes it. */
  function metricText({ event, kind, denominator, decrease }: (typeof metrics)[number]): string {
    const more = kind === 'ratio' ? `, ${denominator}` : kind === 'quantile' ? ', 0.95' : '';
    return `${kind === 'conversion' ? event : `${event}=${kind}(${event}${more})`}${decrease ? ':decrease' : ''}`;
  }
  const shownCommand = $derived(
    command(
      ...['experiment', 'create', `${fields.application || 'checkout'}/${name || 'new-basket'}`, '--env', fields.environment || 'prod'],
      ...['--flag', chosen?.flag ?? 'new-basket', '--rule', chosen?.rule ?? 'test', '--control', control || 'off'],
      ...metrics.flatMap((one) => [one.guardrail ? '--guardrail' : '--metric', metricText(one)]),
    ),
  );
</script>

<Action
  title="New experiment"
  action="Create"
  path="/v1/experiments/create"
  {body}
  commands={[shownCommand]}
  {form}
  {onclose}
  ondone={() => router.open(router.to('experiments', { name: `${fields.application}/${name}` }))}
>
  <label class="field">
    <span>Application</span>
    <select class="input" bind:value={fields.application}>
      <option value="" disabled>choose</option>
      {#each applications.data ?? [] as one (one)}<option>{one}</option>{/each}
    </select>
  </label>
  <label class="field">
    <span>Environment</span>
    <select class="input" bind:value={fields.environment}>
      <option value="" disabled>choose</option>
      {#each environments.data ?? [] as one (one)}<option>{one}</option>{/each}
    </select>
  </label>
  {#if definitions.data}
    <label class="field">
      <span>Flag and rule</span>
      <select class="input" value={chosen ? String(splits.indexOf(chosen)) : ''} onchange={(event) => choose(event.currentTarget.value)}>
        <option value="" disabled>choose</option>
        {#each splits as one, place (place)}<option value={String(place)}>{one.flag}, rule {one.title}: {one.variants.join(', ')}</option>{/each}
      </select>
      {#if splits.length === 0}
        <span>
          No rule divides its users among variants here. Add one to a <a href={router.to('flags', { app: fields.application, env: fields.environment })}>flag</a>: “variants by percentage”.
        </span>
      {/if}
    </label>
  {/if}
  {#if chosen}
    <label class="field">
      <span>Compare with</span>
      <select class="input" value={control} onchange={(event) => (fields.control = event.currentTarget.value)}>
        {#each chosen.variants as one (one)}<option>{one}</option>{/each}
      </select>
    </label>
    <label class="field"><span>Name</span><input class="input" bind:value={fields.name} placeholder={chosen.flag} spellcheck="false" /></label>
  {/if}
  <label class="field"><span>What do you expect?</span><input class="input" bind:value={fields.hypothesis} placeholder="More people buy with the new basket" /></label>
  <fieldset>
    <legend>What is measured?</legend>
    {#each fields.metrics as metric, place (place)}
      <div class="metric">
        <div class="row">
          <input class="input" bind:value={metric.event} aria-label="Event {place + 1}" placeholder="purchase" spellcheck="false" />
          <button class="button quiet small" type="button" aria-label="Remove event {place + 1}" onclick={() => fields.metrics.splice(place, 1)}><Icon name="close" /></button>
        </div>
        <select class="input" bind:value={metric.kind} aria-label="Value of event {place + 1}">
          {#each Object.entries(KINDS) as [kind, text] (kind)}<option value={kind}>{text}</option>{/each}
        </select>
        {#if metric.kind === 'ratio'}<input class="input" bind:value={metric.denominator} aria-label="The other event" placeholder="view" spellcheck="false" />{/if}
        <label class="row"><input type="checkbox" bind:checked={metric.decrease} />Less is better</label>
        <label class="row"><input type="checkbox" bind:checked={metric.guardrail} />Stop the experiment if it gets worse</label>
      </div>
    {/each}
    <div>
      <button class="button small" type="button" onclick={() => fields.metrics.push({ event: '', kind: 'conversion', denominator: '', decrease: false, guardrail: false })}>
        Add an event
      </button>
    </div>
  </fieldset>
</Action>

<style>
  fieldset {
    display: grid;
    gap: 12px;
    min-width: 0;
    margin: 0;
    padding: 0;
    border: 0;
  }

  legend {
    margin-bottom: 4px;
    padding: 0;
    font-weight: 500;
  }

  .metric {
    display: grid;
    gap: 6px;
  }

  .metric .input {
    flex: 1;
  }
</style>
