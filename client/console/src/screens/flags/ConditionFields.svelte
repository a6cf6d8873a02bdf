<!-- The condition of a rule or a segment: a row for each test, and groups of rows for `all`, `any` and `not` within each other. -->
<script lang="ts">
  import { tick } from 'svelte';

  import { localTime } from '../../parts/format';
  import Icon from '../../parts/Icon.svelte';
  import TypeField from '../../parts/TypeField.svelte';
  import { cellsOf, COMPARISONS, type ConditionForm, hasSubject, hasType, isGroup, JOINS, type Test, typeOfTest, withSeveral } from './condition';
  import ConditionFields from './ConditionFields.svelte';
  import Items from './Items.svelte';
  import { universalTime } from './rules';

  interface Props {
    /** Changed in place. */
    condition: ConditionForm;
    segments: readonly string[];
    /** What holds without a test, for example "everybody". */
    otherwise?: string;
    /** Only for a group within another one. */
    onremove?: () => void;
  }
  const { condition, segments, otherwise = '', onremove }: Props = $props();

  const PLACEHOLDERS: Record<string, string> = { list: 'DE, FR', number: '18', text: '@example.com', scalar: 'DE', version: '>=2.1 <3', flag: 'on', slot: 'new-basket' };
  const isOfAttribute = (name: string) => hasSubject(name) && !COMPARISONS[name]?.subject;
  const OF_ATTRIBUTES = Object.entries(COMPARISONS).filter(([name]) => isOfAttribute(name));
  const OF_OTHERS = Object.entries(COMPARISONS).filter(([name]) => !isOfAttribute(name));
  const empty = (): Test => ({ attribute: '', comparison: 'equals', value: '', type: '' });

  let list = $state<HTMLElement>();
  /** The next field has the focus after a row was added or removed. */
  async function focusOn(place: number): Promise<void> {
    await tick();
    const part = list?.children[Math.min(place, list.children.length - 1)];
    const field = part?.querySelector<HTMLElement>('input, select, textarea') ?? list?.parentElement?.querySelector<HTMLElement>('.add');
    field?.focus();
  }

  function add(part: Test | ConditionForm): void {
    condition.tests.push(part);
    void focusOn(condition.tests.length - 1);
  }

  function remove(place: number): void {
    condition.tests.splice(place, 1);
    void focusOn(place);
  }

  /** The field would join pasted lines to one value that nobody has. */
  function paste(event: ClipboardEvent, test: Test, place: number): void {
    const cells = cellsOf(event.clipboardData?.getData('text/plain') ?? '');
    const several = cells.length > 1 ? withSeveral(test, cells) : undefined;
    if (!several) return;
    event.preventDefault();
    condition.tests[place] = several;
    void focusOn(place);
  }
</script>

<fieldset class={{ group: onremove }}>
  <legend class={{ unseen: onremove }}>{onremove ? 'Group of conditions' : 'Condition'}</legend>
  {#if condition.json}
    <div class="head">
      <label class="field">
        <span class="muted">There are no fields for this condition, so it is edited as JSON.</span>
        <textarea class="input" aria-label="Condition as JSON" rows="6" bind:value={condition.json} spellcheck="false"></textarea>
      </label>
      {#if onremove}<button class="button quiet small" type="button" aria-label="Remove this condition" onclick={onremove}><Icon name="close" /></button>{/if}
    </div>
  {:else}
    {#if condition.tests.length > 1 || condition.join !== 'all' || onremove}
      <div class="head">
        <select class="input" bind:value={condition.join} aria-label="How many conditions must hold">
          {#each Object.entries(JOINS) as [join, text] (join)}<option value={join}>{text}</option>{/each}
        </select>
        {#if onremove}<button class="button quiet small" type="button" aria-label="Remove this group" onclick={onremove}><Icon name="close" /></button>{/if}
      </div>
    {/if}
    <div class="parts" bind:this={list}>
      {#each condition.tests as part, place (place)}
        {#if isGroup(part)}
          <ConditionFields condition={part} {segments} onremove={() => remove(place)} />
        {:else}
          {const { value: kind, subject = 'Attribute' } = $derived(COMPARISONS[part.comparison] ?? { value: 'scalar', subject: undefined })}
          <div class="test">
            {#if hasSubject(part.comparison)}
              <label><span>{subject}</span><input class="input" bind:value={part.attribute} placeholder={subject === 'Attribute' ? 'country' : ''} autocapitalize="none" spellcheck="false" /></label>
            {:else}<span class="muted subject">{kind === 'segment' ? 'the user is' : 'the time is'}</span>{/if}
            <label>
              <span>Comparison</span>
              <select class="input" bind:value={part.comparison}>
                <optgroup label="an attribute">
                  {#each OF_ATTRIBUTES as [name, { text }] (name)}<option value={name}>{text}</option>{/each}
                </optgroup>
                <optgroup label="others">
                  {#each OF_OTHERS as [name, { text }] (name)}<option value={name}>{text}</option>{/each}
                </optgroup>
              </select>
            </label>
            {#if kind === 'segment'}
              <label>
                <span>Segment</span>
                <select class="input" bind:value={part.value} aria-label="Segment">
                  {#each [...new Set([...segments, ...(part.value ? [part.value] : [])])] as one (one)}<option>{one}</option>{:else}<option value="">there are none</option>{/each}
                </select>
              </label>
            {:else if kind === 'time'}
              <label>
                <span>Time</span>
                <input
                  class="input"
                  type="datetime-local"
                  value={part.value && localTime(part.value)}
                  onchange={(event) => (part.value = event.currentTarget.value && universalTime(event.currentTarget.value))}
                />
              </label>
            {:else if kind === 'none'}<span></span>
            {:else}
              {const placeholder = $derived(PLACEHOLDERS[part.comparison] ?? PLACEHOLDERS[kind])}
              <div class={['value', { list: kind === 'list' }]}>
                {#if kind === 'list'}<Items bind:value={part.value} {placeholder} />
                {:else}
                  <label><span>Value</span><input class="input" bind:value={part.value} {placeholder} onpaste={(event) => paste(event, part, place)} spellcheck="false" /></label>
                {/if}
                {#if hasType(part.comparison)}
                  <label>
                    <span>Type</span>
                    <TypeField bind:chosen={() => part.type ?? '', (type) => (part.type = type)} shown={typeOfTest(part)} types={['text', 'number', 'boolean']} />
                  </label>
                {/if}
              </div>
            {/if}
            <button class="button quiet small" type="button" aria-label="Remove this condition" onclick={() => remove(place)}><Icon name="close" /></button>
          </div>
        {/if}
      {/each}
    </div>
    {#if condition.tests.length === 0}<p class="muted">{otherwise || 'no conditions yet'}</p>{/if}
    <div class="row">
      <button class="button small add" type="button" onclick={() => add(empty())}>Add a condition</button>
      <button class="button quiet small" type="button" onclick={() => add({ join: 'any', tests: [empty()], json: '' })}>Add a group</button>
    </div>
  {/if}
</fieldset>

<style>
  fieldset,
  .parts {
    display: grid;
    gap: 8px;
    min-width: 0;
  }

  fieldset {
    margin: 0;
    padding: 0;
    border: 0;
  }

  .parts:empty {
    display: none;
  }

  .group {
    padding: 8px 0 8px 12px;
    border-left: 2px solid var(--control);
  }

  legend {
    margin-bottom: 4px;
    padding: 0;
    font-weight: 500;
  }

  .head {
    display: flex;
    align-items: start;
    justify-content: space-between;
    gap: 6px;
  }

  .head .field {
    flex: 1;
  }

  /* The value has a line of its own, with its type. */
  .test {
    display: grid;
    grid-template-columns: minmax(0, 1fr) minmax(0, 1fr) auto;
    align-items: end;
    gap: 6px;
  }

  .test label {
    display: grid;
    gap: 2px;
    min-width: 0;
  }

  .test label > span {
    color: var(--muted);
    font-size: 12px;
  }

  .subject {
    line-height: var(--target);
  }

  .test > :nth-child(3) {
    grid-area: 2 / 1 / 3 / 3;
  }

  .value {
    display: grid;
    grid-auto-flow: column;
    grid-template-columns: minmax(0, 1fr);
    align-items: start;
    gap: 6px;
  }

  .parts {
    container-type: inline-size;
  }

  @container (width >= 500px) {
    .test {
      grid-template-columns: minmax(0, 3fr) minmax(0, 3fr) minmax(0, 5fr) auto;
    }

    .test > :nth-child(3) {
      grid-area: auto;
    }

    .test > .value.list {
      grid-area: 2 / 1 / 3 / 4;
    }

    .test > :last-child {
      grid-area: 1 / 4;
    }
  }
</style>
