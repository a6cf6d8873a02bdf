// What waits for the user: changes to approve or to apply, firing alerts, and rollouts that need a decision.

import { getContext, setContext } from 'svelte';

import { awaits, hasDeclined } from '../api/approval';
import { permittedBy } from '../api/configuration';
import { connection } from '../api/connection.svelte';
import type { Api } from '../api/description';
import { below, May } from '../api/may.svelte';
import { get, Problem } from '../api/request';
import { Resource } from '../api/resource.svelte';
import { ActiveRollouts } from '../api/rollouts.svelte';
import { needsApproval } from '../configuration/effects';
import { type Pending, PLANS_MAX, readPending } from '../configuration/pending';
import { UNUSED_MS_MAX } from '../hub/hub';
import { isReady } from '../screens/changes/decision';

type Firing = Api['Alert'];

/** A rollout of the user that does not continue by itself. */
type Stopped = Api['Rollout'];

/** Hidden pages get no events. */
const BACKGROUND_MS = 30_000;
/** Plans also depend on the time and on running instances, which cause no events. */
const FRESH_MS = 5_000;
const CONTEXT = 'tasks';

/** A part that the user may not see is empty. Other problems are those of the request. */
async function ifAllowed<T>(request: Promise<T[]>): Promise<T[]> {
  try {
    return await request;
  } catch (error) {
    if (error instanceof Problem && error.status === 403) return [];
    throw error;
  }
}

const readFiring = (signal: AbortSignal) => ifAllowed(get<Api['ListAlertsResponse']>('/v1/alerts', { query: { state: 'firing' }, signal }).then((list) => list.alerts));

/** A failing compliance control is a finding for auditors, and no outage. */
const isControl = ({ name }: Firing) => name === 'ControlFails' || name === 'ControlIncomplete';

/** Requests nothing until the user is admitted. */
class Tasks {
  readonly #may = new May(() => ({ approve: below('approve'), alerts: below('read'), changes: below('read_meta') }));
  readonly #asksAlerts = $derived(this.#may.isWorthAsking('alerts'));
  readonly #asksChanges = $derived(this.#may.isWorthAsking('changes') || this.#may.is('approve'));
  readonly #waiting = new Resource(() => (this.#asksChanges ? (signal) => ifAllowed(readPending(signal)) : undefined), ['changes', 'config', 'access']);
  readonly #firing = new Resource(() => (this.#asksAlerts ? readFiring : undefined), ['config', 'changes']);
  readonly #rollouts = new ActiveRollouts();

  /** Whether all answers have arrived, so that no task means that there is none. */
  get isKnown(): boolean {
    const hasAnswer = (one: Resource<unknown>, isAsked: boolean) => !isAsked || one.data !== undefined;
    return this.#may.isKnown && hasAnswer(this.#waiting, this.#asksChanges) && hasAnswer(this.#firing, this.#asksAlerts) && this.#rollouts.isKnown;
  }

  /** Newest first. */
  get waiting(): readonly Pending[] {
    return this.#waiting.data ?? [];
  }

  refresh(): void {
    this.#waiting.refresh();
  }

  refreshIfOld(): void {
    if (this.#waiting.data && Date.now() - this.#waiting.receivedAt > FRESH_MS) this.refresh();
  }

  get activeRollouts(): ActiveRollouts {
    return this.#rollouts;
  }

  /** Keeps the waiting changes current while the page is hidden, but not so long that this would prolong the sign-in. */
  followInBackground(): void {
    $effect(() => {
      if (connection.isVisible) return;
      const end = Date.now() + UNUSED_MS_MAX;
      const timer = setInterval(() => Date.now() < end && this.refresh(), BACKGROUND_MS);
      return () => clearInterval(timer);
    });
  }

  /** The name of the user; `undefined` while authentication is off. */
  get me(): string | undefined {
    const { access } = connection;
    return access.state === 'signed-in' ? access.actor : undefined;
  }

  /** Changes of others that lack an approval which the user can give. Older ones come without a plan, so they count in any case. */
  get toApprove(): readonly Pending[] {
    const { me } = this;
    if (!me || !this.#may.is('approve')) return [];
    const isOpen = ({ plan }: Pending, place: number) => (plan ? needsApproval(plan) && plan.effects_hidden === 0 && permittedBy(plan).approve : place >= PLANS_MAX);
    return this.waiting.filter((one, place) => isOpen(one, place) && awaits(one, me) && !hasDeclined(one, me));
  }

  /** The user's own changes that others have approved, and that nothing applies by itself. */
  get toApply(): readonly Pending[] {
    const isLeft = ({ id, not_before_unix_ms: due }: Pending) => due === 0 && !this.#rollouts.has(id);
    return this.waiting.filter((one) => one.author === this.me && one.approvals.length > 0 && isLeft(one) && !!one.plan && isReady(one.plan, Date.now()));
  }

  /** Rollouts of the user that are paused until a person decides. */
  get rollouts(): readonly Stopped[] {
    return this.#rollouts.all.filter((one) => one.status === 'paused' && (!this.me || one.started_by === this.me));
  }

  get firing(): readonly Firing[] {
    return (this.#firing.data ?? []).filter((one) => !isControl(one));
  }

  /** The number of compliance controls that fail. Each has one alert. */
  get failingControls(): number {
    return (this.#firing.data ?? []).filter(({ name }) => name === 'ControlFails').length;
  }
}

/** Called once by the page. Plans are expensive for the member, so the navigation and the screens share one request. */
export function provideTasks(): void {
  setContext(CONTEXT, new Tasks());
}

/** Must be called while a component begins. */
export const sharedTasks = (): Tasks => getContext(CONTEXT);
