<!-- The navigation: the tenant, the sections, and the user. -->
<script lang="ts">
  import { connection } from '../api/connection.svelte';
  import type { Api } from '../api/description';
  import { May } from '../api/may.svelte';
  import { get } from '../api/request';
  import { Resource } from '../api/resource.svelte';
  import { count, personOf, plural } from '../parts/format';
  import Icon from '../parts/Icon.svelte';
  import NamePicker, { LISTED_MAX } from '../parts/NamePicker.svelte';
  import State from '../parts/State.svelte';
  import { tab } from '../parts/tab.svelte';
  import { router } from '../router.svelte';
  import { Permitted } from '../screens/permitted.svelte';
  import { MANUAL, screenOf, type Section, sectionOf, SECTIONS } from '../screens/registry';
  import EnvironmentSwitch from './EnvironmentSwitch.svelte';
  import Logo from './Logo.svelte';
  import { sharedTasks } from './tasks.svelte';

  interface Props {
    isOpen: boolean;
    onfind: () => void;
    onhelp: () => void;
  }
  let { isOpen = $bindable(), onfind, onhelp }: Props = $props();

  const access = $derived(connection.access);
  const may = new May(() => ({ tenants: { verb: 'cluster.tenants', scope: { cluster: true } } }));
  const asksTenants = $derived(may.isWorthAsking('tenants'));
  const list = new Resource(
    () => (asksTenants ? (signal) => get<Api['ListTenantsResponse']>('/v1/tenants', { signal }) : undefined),
    ['cluster'],
  );
  const tenants = $derived.by(() => {
    const signedIn = access.state === 'signed-in' ? access.tenants : [];
    const all = [router.tenant, ...signedIn, ...(list.data?.tenants.map((tenant) => tenant.name) ?? [])];
    return [...new Set(all)].sort();
  });

  const permitted = new Permitted();
  const sections = $derived(
    SECTIONS.flatMap((section) => {
      const first = section.screens.find((screen) => permitted.has(screen));
      return first ? [{ section, first: first.name }] : [];
    }),
  );
  const tasks = sharedTasks();
  tasks.followInBackground();
  $effect(() => {
    tab.waiting = tasks.toApprove.length + tasks.toApply.length;
    return () => (tab.waiting = 0);
  });
  /** What waits in a section. */
  function waitingIn({ title }: Section): { count: number; text: string } | undefined {
    const { length: changes } = tasks.toApprove;
    const { length: alerts } = tasks.firing;
    if (title === 'Changes' && changes > 0) return { count: changes, text: `${plural(changes, 'change')} to approve` };
    if (title === 'Alerts' && alerts > 0) return { count: alerts, text: `${plural(alerts, 'alert')} firing` };
    return undefined;
  }

  const addressIn = (tenant: string) => router.to(router.screen, { tenant });
  const help = $derived(router.to(MANUAL.name, { page: screenOf(router.screen)?.page }));
  let isChoosing = $state(false);
</script>

<svelte:window onkeydown={(event) => event.key === 'Escape' && (isOpen = false)} />

<header>
  <div class="brand">
    <Logo />
    {#if tenants.length <= LISTED_MAX}
      <select class="tenant" aria-label="Tenant" value={router.tenant} onchange={(event) => router.open(addressIn(event.currentTarget.value))}>
        {#each tenants as tenant (tenant)}<option>{tenant}</option>{/each}
      </select>
    {:else}
      <button class="tenant" type="button" aria-haspopup="dialog" aria-label="Tenant: {router.tenant}" onclick={() => (isChoosing = true)}>{router.tenant}…</button>
      {#if isChoosing}<NamePicker label="Tenant" icon="tenants" names={tenants} address={addressIn} onclose={() => (isChoosing = false)} />{/if}
    {/if}
    <a class="button quiet menu" href={help}>Help</a>
    <button class="button quiet menu" type="button" aria-label="Find" onclick={onfind}><Icon name="search" /></button>
    <button
      class="button quiet menu"
      type="button"
      aria-label="Menu"
      aria-expanded={isOpen}
      aria-controls="navigation"
      onclick={() => (isOpen = !isOpen)}
    >
      <Icon name={isOpen ? 'close' : 'menu'} />
    </button>
  </div>

  <div class="environment"><EnvironmentSwitch /></div>

  <div id="navigation" class={{ isOpen }}>
    <button class="find" type="button" onclick={onfind}>
      <Icon name="search" /><span>Find</span><kbd class="keyboard">Ctrl K</kbd>
    </button>

    <nav aria-label="Screens">
      <ul>
        {#each sections as { section, first } (section.title)}
          {const waiting = $derived(waitingIn(section))}
          <li>
            <a href={router.to(first)} aria-current={section === sectionOf(router.screen) ? 'true' : undefined} onclick={() => (isOpen = false)}>
              <Icon name={section.icon} />{section.title}
              {#if waiting}<span class={['waiting', { firing: section.title === 'Alerts' }]} title={waiting.text}><span aria-hidden="true">{count(waiting.count)}</span><span class="unseen">{waiting.text}</span></span>{/if}
            </a>
          </li>
        {/each}
      </ul>
    </nav>

    <a class="help" href={help}><Icon name="help" />Help</a>

    <div class="user">
      {#if access.state === 'signed-in'}
        <span class="data" title={access.actor}>{access.name || personOf(access.actor)}</span>
        <button class="button quiet small" type="button" onclick={() => connection.signOut()}>Sign out</button>
      {:else}
        <a href={router.to('access')} title="Everyone who reaches this member may read and change everything">
          <State tone="warning">Authentication is off</State>
        </a>
      {/if}
      <button class="button quiet small" type="button" aria-label="Keyboard shortcuts" title="Keyboard shortcuts (?)" onclick={onhelp}>?</button>
    </div>
  </div>
</header>

<style>
  header {
    display: flex;
    flex-direction: column;
    min-height: 0;
    padding: 16px 12px 12px;
  }

  .brand {
    display: flex;
    align-items: center;
    gap: 8px;
    padding: 0 8px 12px;
  }

  .tenant {
    flex: 1;
    min-width: 0;
    min-height: var(--target);
    border: 0;
    border-radius: 6px;
    background: none;
    font-weight: 600;
    overflow: hidden;
    text-align: left;
    text-overflow: ellipsis;
    white-space: nowrap;
    cursor: pointer;
  }

  .tenant:hover {
    background: var(--hover);
  }

  option {
    background: var(--panel);
  }

  .menu {
    display: none;
  }

  #navigation {
    display: flex;
    flex: 1;
    flex-direction: column;
    min-height: 0;
  }

  .environment {
    margin-bottom: 8px;
  }

  .environment:empty {
    display: none;
  }

  .find {
    display: flex;
    align-items: center;
    gap: 8px;
    min-height: max(30px, var(--target));
    margin-bottom: 8px;
    padding: 0 6px 0 8px;
    border: 1px solid var(--line);
    border-radius: 6px;
    background: var(--panel);
    color: var(--muted);
    box-shadow: var(--shadow);
    cursor: pointer;
  }

  .find span {
    flex: 1;
    text-align: left;
  }

  nav {
    flex: 1;
    min-height: 0;
    margin: 0 -4px;
    padding: 0 4px;
    overflow-y: auto;
  }

  nav a,
  .help {
    display: flex;
    align-items: center;
    gap: 10px;
    min-height: max(32px, var(--target));
    padding: 0 8px;
    border-radius: 6px;
    color: var(--text);
  }

  .waiting {
    position: relative;
    margin-left: auto;
    padding: 0 6px;
    border: 1px solid;
    border-radius: 9px;
    color: var(--link);
    font-size: 12px;
    line-height: 16px;
  }

  .firing {
    color: var(--warning);
  }

  nav a :global(svg),
  .help :global(svg) {
    color: var(--muted);
  }

  nav a:hover,
  .help:hover {
    background: var(--hover);
    text-decoration: none;
  }

  nav a[aria-current] {
    background: color-mix(in srgb, var(--text) 8%, transparent);
    font-weight: 550;
  }

  nav a[aria-current] :global(svg) {
    color: var(--text);
  }

  .user {
    display: flex;
    align-items: center;
    gap: 4px;
    padding: 12px 0 0 8px;
  }

  .user > :first-child {
    flex: 1;
    min-width: 0;
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }

  @media (width < 860px) {
    header {
      padding: 8px 16px;
    }

    .environment {
      margin: 0;
    }

    .environment:has(:global(button)) {
      margin-top: 8px;
    }

    .brand {
      padding: 0;
    }

    .menu {
      display: inline-flex;
    }

    .find,
    .help {
      display: none;
    }

    #navigation {
      display: none;
      max-height: calc(100dvh - 56px);
      padding: 8px 0;
    }

    #navigation.isOpen {
      display: flex;
    }
  }
</style>
