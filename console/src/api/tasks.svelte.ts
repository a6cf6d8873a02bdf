// What waits for the user: changes to approve or to apply, firing alerts, and rollouts that need a decision.

import { awaits, hasDeclined } from './approval';
import { readWaiting, type Waiting } from './configuration';
import { connection } from './connection.svelte';
import type { Api } from './description';
import { below, May } from './may.svelte';
import { get, Problem } from './request';
import { Resource } from './resource.svelte';

type Firing = Api['Alert'];

/** A rollout of the user that does not continue by itself. */
type Stopped = Api['Rollout'];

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
const readRollouts = (signal: AbortSignal) => ifAllowed(get<Api['ListRolloutsResponse']>('/v1/rollouts', { signal }).then((list) => list.rollouts));

/** Must be created while a component begins. */
export class Tasks {
  readonly #may = new May(() => ({ approve: below('approve'), alerts: below('read'), changes: below('read_meta') }));
  readonly #asksAlerts = $derived(this.#may.isWorthAsking('alerts'));
  readonly #asksChanges = $derived(this.#may.isWorthAsking('changes') || this.#may.is('approve'));
  readonly #waiting = new Resource(() => (this.#asksChanges ? (signal) => ifAllowed(readWaiting(signal)) : undefined), ['changes', 'config']);
  readonly #firing = new Resource(() => (this.#asksAlerts ? readFiring : undefined), ['config', 'changes']);
  readonly #rollouts = new Resource(() => (this.#asksChanges ? readRollouts : undefined), ['changes', 'config']);

  get waiting(): readonly Waiting[] {
    return this.#waiting.data ?? [];
  }

  /** The name of the user; `undefined` while authentication is off. */
  get me(): string | undefined {
    const { access } = connection;
    return access.state === 'signed-in' ? access.actor : undefined;
  }

  /** Changes of others that the user has neither approved nor declined yet. */
  get toApprove(): readonly Waiting[] {
    const { me } = this;
    if (!me || !this.#may.is('approve')) return [];
    return this.waiting.filter((one) => awaits(one, me) && !hasDeclined(one, me));
  }

  /** Rollouts of the user that are paused until a person decides. */
  get rollouts(): readonly Stopped[] {
    const mine = (this.#rollouts.data ?? []).filter((one) => !this.me || one.started_by === this.me);
    return mine.filter((one) => one.status === 'paused');
  }

  get firing(): readonly Firing[] {
    return this.#firing.data ?? [];
  }
}
