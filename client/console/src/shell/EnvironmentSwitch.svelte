<!-- The environment that the whole console shows, and the choice of another one. -->
<script lang="ts">
  import { approvalsOf, chosenEnvironment } from '../api/environment.svelte';
  import { plural } from '../parts/format';
  import Icon from '../parts/Icon.svelte';
  import Picker, { type Entry } from '../parts/Picker.svelte';
  import { shortcuts } from '../parts/shortcuts.svelte';
  import { router } from '../router.svelte';
  import { screenOf } from '../screens/registry';

  const environment = chosenEnvironment();
  const applies = $derived(!!screenOf(router.screen)?.environment);
  const isProtected = $derived(approvalsOf(environment.current) > 0);
  let isOpen = $state(false);
  let text = $state('');

  const entries = $derived.by((): Entry[] => {
    const all = environment.all ?? [];
    const environments = all.map(
      (one): Entry => ({
        title: one.name,
        detail: one.state?.description || (one.state?.parent && `inherits from ${one.state.parent}`),
        icon: 'environments',
        address: router.with({ env: one.name }),
        mark: approvalsOf(one) > 0 ? 'protected' : undefined,
      }),
    );
    const defaults: Entry = { title: 'Defaults', detail: `apply to ${plural(all.length, 'environment')}`, icon: 'documents', address: router.with({ env: '' }) };
    const words = text.toLowerCase().split(/\s+/);
    return [...environments, defaults].filter(({ title, detail = '', mark = '' }) => {
      const whole = `${title} ${detail} ${mark}`.toLowerCase();
      return words.every((word) => whole.includes(word));
    });
  });

  function open(): void {
    text = '';
    isOpen = true;
  }

  function press(event: KeyboardEvent): void {
    if (isOpen || !applies || shortcuts.letter(event) !== 'v') return;
    event.preventDefault();
    open();
  }
</script>

<svelte:window onkeydown={press} />

{#if environment.all?.length && !applies}
  <!-- It takes the place of the button, so that the navigation does not move between two screens. -->
  <p class="none muted">No environment applies here</p>
{:else if environment.all?.length}
  <button
    class={['environment', { isProtected }]}
    type="button"
    aria-haspopup="dialog"
    aria-label="Environment: {router.environment || 'defaults'}{isProtected ? ', protected' : ''}"
    title="Choose the environment (v)"
    onclick={open}
  >
    <Icon name="environments" />
    <span class="text">
      <span class="data">{router.environment || 'Defaults'}</span>
      {#if isProtected}<span class="mark">protected</span>{/if}
    </span>
    <Icon name="chevron" />
  </button>
{/if}

{#if isOpen}
  <Picker
    label="Environment"
    placeholder="Choose an environment…"
    bind:text
    groups={entries.length > 0 ? [{ title: 'Environments', entries }] : []}
    onclose={() => (isOpen = false)}
  />
{/if}

<style>
  .environment {
    display: flex;
    align-items: center;
    gap: 8px;
    width: 100%;
    min-width: 0;
    min-height: max(30px, var(--target));
    padding: 4px 6px 4px 8px;
    border: 1px solid var(--line);
    border-radius: 6px;
    background: var(--panel);
    box-shadow: var(--shadow);
    font-weight: 600;
    text-align: left;
    cursor: pointer;
  }

  .none {
    min-height: max(30px, var(--target));
    padding: 0 8px;
    font-size: 12px;
    line-height: max(30px, var(--target));

    @media (width < 860px) {
      display: none;
    }
  }

  .environment:hover {
    background: color-mix(in srgb, var(--text) 4%, var(--panel));
  }

  .isProtected {
    border-color: var(--link);
  }

  /* Long names often differ at their end, so they wrap. */
  .text {
    display: flex;
    flex: 1;
    flex-wrap: wrap;
    justify-content: space-between;
    column-gap: 8px;
    min-width: 0;
  }

  .mark {
    color: var(--link);
    font-size: 12px;
    font-weight: 500;
  }

  .environment > :global(svg:last-child) {
    color: var(--muted);
    transform: rotate(90deg);
  }
</style>
