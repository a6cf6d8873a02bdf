<!-- The page: the navigation, and the current screen once the user is admitted. -->
<script lang="ts">
  import type { Component } from 'svelte';
  import { tick, untrack } from 'svelte';

  import { connection } from '../api/connection.svelte';
  import { provideEnvironment } from '../api/environment.svelte';
  import { rememberVisit } from '../api/recent';
  import { pending } from '../api/resource.svelte';
  import { sentence } from '../parts/format';
  import { shortcuts } from '../parts/shortcuts.svelte';
  import { router } from '../router.svelte';
  import { type ScreenEntry, screenOf, SCREENS } from '../screens/registry';
  import Bar from './Bar.svelte';
  import Find from './Find.svelte';
  import HiddenEnvironment from './HiddenEnvironment.svelte';
  import KeyHelp from './KeyHelp.svelte';
  import LastChange from './LastChange.svelte';
  import Navigation from './Navigation.svelte';
  import SectionBar from './SectionBar.svelte';
  import SignIn from './SignIn.svelte';
  import { provideTasks } from './tasks.svelte';
  import { otherBuild, reloadOnce } from './version';

  const LETTER_MS_MAX = 1_500;
  const PRELOAD_AFTER_MS = 2_000;

  const access = $derived(connection.access);
  const isAdmitted = $derived(access.state === 'open' || access.state === 'signed-in');
  const environment = provideEnvironment(() => isAdmitted);
  provideTasks();
  const entry = $derived(screenOf(router.screen));

  let shown = $state.raw<{ entry: ScreenEntry; Screen: Component }>();
  let main = $state<HTMLElement>();
  let isFinding = $state(false);
  let isHelping = $state(false);
  let isMenuOpen = $state(false);
  /** The screen whose files could not be loaded because the member does not answer. */
  let missing = $state.raw<ScreenEntry>();
  /** When `g` was pressed; the next letter selects a screen. */
  let goAt = 0;

  // The first screen is loaded while the hub finds out who the user is.
  $effect(() => void entry?.load().catch(() => undefined));

  $effect(() => {
    const wanted = entry;
    // Tries again when the member answers again.
    void connection.isConnected;
    if (!isAdmitted || !wanted || (wanted === untrack(() => shown?.entry) && !untrack(() => missing))) return;
    const show = async () => {
      try {
        const { default: loaded } = await wanted.load();
        if (wanted !== entry) return;
        const isFirst = shown === undefined;
        shown = { entry: wanted, Screen: loaded };
        missing = undefined;
        await tick();
        if (!isFirst) main?.querySelector('h1')?.focus();
      } catch {
        // Either the member has a new version, and the files of this page are gone, or it does not answer.
        const build = await otherBuild();
        if (build === undefined || !reloadOnce(build)) missing = wanted;
      }
    };
    void show();
  });

  $effect(() => {
    if (connection.isConnected && isAdmitted) void untrack(otherBuild).then((build) => build && reloadOnce(build));
  });

  // All screens are loaded in advance, so that they also open while the connection is lost.
  $effect(() => {
    if (!shown || !connection.isConnected) return;
    const timer = setTimeout(async () => {
      for (const screen of SCREENS) await screen.load().catch(() => undefined);
    }, PRELOAD_AFTER_MS);
    return () => clearTimeout(timer);
  });

  $effect(() => {
    void router.screen;
    isMenuOpen = false;
  });

  $effect(() => void (isAdmitted && rememberVisit()));

  // Another tenant gets a new page, so the element with the focus is gone.
  $effect(() => {
    if (main && untrack(() => shown) && document.activeElement === document.body) main.focus();
  });

  function press(event: KeyboardEvent): void {
    if ((event.ctrlKey || event.metaKey) && event.key.toLowerCase() === 'k' && isAdmitted) {
      event.preventDefault();
      isFinding = !isFinding;
      return;
    }
    const letter = shortcuts.letter(event);
    const goes = Date.now() - goAt < LETTER_MS_MAX;
    goAt = 0;
    if (letter === '' || !isAdmitted) return;
    if (goes) {
      const wanted = SCREENS.find((screen) => screen.letter === letter);
      if (!wanted) return;
      router.open(router.to(wanted.name));
    } else if (letter === 'g') goAt = Date.now();
    else if (letter === '?') isHelping = true;
    else return;
    event.preventDefault();
    event.stopPropagation();
  }
</script>

<svelte:window onkeydowncapture={press} />

{#if isAdmitted}
  <div class="page">
    <a class="skip" href={router.with({})} onclick={(event) => (event.preventDefault(), main?.focus())}>Skip to the content</a>
    <Navigation bind:isOpen={isMenuOpen} onfind={() => (isFinding = true)} onhelp={() => (isHelping = true)} />
    <div class="panel">
      <Bar />
      <SectionBar />
      <LastChange />
      <main bind:this={main} tabindex="-1" aria-busy={pending.is}>
        {#if !entry}
          <div class="missing">
            <h1 tabindex="-1">This screen does not exist</h1>
            <p><a href={router.to('home')}>Go to the first page</a></p>
          </div>
        {:else if missing === entry}
          <div class="missing" role="alert">
            <h1 tabindex="-1">{entry.title} cannot be loaded now</h1>
            <p class="muted">The member does not answer. The screen appears when the connection is back.</p>
          </div>
        {:else if shown?.entry === entry && (environment.isKnown || !entry.environment)}
          {#if entry.environment === 'subject' && environment.isHidden}<HiddenEnvironment />{/if}
          <svelte:boundary>
            <shown.Screen />
            {#snippet failed(error, reset)}
              <div class="missing" role="alert">
                <h1 tabindex="-1">This screen has failed</h1>
                <p class="data">{String(error)}</p>
                <p><button class="button" type="button" onclick={reset}>Show it again</button></p>
              </div>
            {/snippet}
          </svelte:boundary>
        {/if}
      </main>
    </div>
  </div>
  {#if isFinding}<Find onclose={() => (isFinding = false)} />{/if}
  {#if isHelping}<KeyHelp onclose={() => (isHelping = false)} />{/if}
{:else if access.state === 'signed-out'}
  <SignIn hasEnded={access.ended} />
{:else if access.state === 'unreachable'}
  <main class="missing" role="alert">
    {#if access.reason}
      <h1>The member cannot sign you in now</h1>
      <p class="data">{sentence(access.reason)}</p>
      <p class="muted">It runs, and <code>meridian status</code> shows its state. This page tries again by itself. What you have typed is kept.</p>
    {:else}
      <h1>The member does not answer</h1>
      <p class="muted">Check that it runs and that you can reach it. This page tries again by itself. What you have typed is kept.</p>
    {/if}
  </main>
{/if}

<style>
  .page {
    display: grid;
    grid-template-columns: 224px minmax(0, 1fr);
    height: 100dvh;
  }

  .panel {
    display: flex;
    flex-direction: column;
    min-width: 0;
    min-height: 0;
    margin: 8px 8px 8px 0;
    overflow: hidden;
    border: 1px solid var(--line);
    border-radius: 10px;
    background: var(--panel);
    box-shadow: var(--shadow);
  }

  main {
    flex: 1;
    min-height: 0;
    overflow: auto;
    /* The title and the buttons of a screen must not cover the focus. */
    scroll-padding: 96px 0 88px;
    outline: none;
  }

  .missing {
    display: grid;
    gap: 12px;
    padding: 96px 24px;
    justify-items: center;
    text-align: center;
  }

  .skip {
    position: absolute;
    z-index: 10;
    top: -48px;
    left: 8px;
    padding: 8px 12px;
    border-radius: 6px;
    background: var(--link);
    color: var(--on-link);
  }

  .skip:focus {
    top: 8px;
  }

  @media (width < 860px) {
    .page {
      grid-template-columns: minmax(0, 1fr);
      grid-template-rows: auto minmax(0, 1fr);
    }

    .panel {
      margin: 0;
      border-width: 1px 0 0;
      border-radius: 0;
    }
  }
</style>
