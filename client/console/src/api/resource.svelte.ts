// Data that a component shows. It is requested again whenever its topics change.

import { untrack } from 'svelte';

import type { Topic } from '../hub/protocol';
import { connection } from './connection.svelte';
import { Problem } from './request';

type Request<T> = (signal: AbortSignal) => Promise<T>;

/** Data of another subject disappears after this time, even if the new data has not arrived. */
const STALE_MS = 150;
const REFRESH_MS_MIN = 250;
const RETRY_MS_MIN = 500;
const RETRY_MS_MAX = 5_000;

/** Whether there are resources whose data does not belong to what the page should show now. */
class Pending {
  is = $state(false);
  /** Not a state, because effects that end would read its old value. */
  #count = 0;

  add(step: 1 | -1): void {
    this.#count += step;
    this.is = this.#count > 0;
  }
}
export const pending = new Pending();

export class Resource<T> {
  data = $state.raw<T>();
  problem = $state.raw<Problem>();
  /** When `data` was received, in milliseconds since 1970. */
  receivedAt = $state(0);
  isLoading = $state(true);
  /** Whether `data` belongs to the subject before the current one. */
  isOther = $state(false);
  #request: Request<T> | undefined;
  #abort: AbortController | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #retryMs = RETRY_MS_MIN;
  #startedAt = 0;
  #isOutdated = false;
  #isPending = false;

  /**
   * `request` is called again when state that it reads changes; what it returns is called whenever a topic changes.
   * It returns `undefined` if there is nothing to request.
   */
  constructor(request: () => Request<T> | undefined, topics: readonly Topic[] = []) {
    $effect(() => {
      this.#request = request();
      untrack(() => this.#begin());
      return () => this.#stop();
    });
    let seen = untrack(() => connection.changes(topics));
    $effect(() => {
      const changes = connection.changes(topics);
      if (connection.isVisible && changes !== seen) {
        seen = changes;
        untrack(() => this.refresh());
      }
    });
  }

  /** Requests the data again. The old data remains until the new data arrives. */
  refresh(): void {
    if (!this.#request) return;
    if (this.#abort) {
      this.#isOutdated = true;
      return;
    }
    clearTimeout(this.#timer);
    const wait = this.#startedAt + REFRESH_MS_MIN - Date.now();
    this.#timer = setTimeout(() => void this.#load(), Math.max(wait, 0));
  }

  #begin(): void {
    this.#retryMs = RETRY_MS_MIN;
    this.problem = undefined;
    if (!this.#request) {
      this.data = undefined;
      this.isLoading = false;
      return;
    }
    this.#setPending(true);
    this.isOther = this.data !== undefined;
    setTimeout(() => {
      if (this.isOther) this.data = undefined;
    }, STALE_MS);
    void this.#load();
  }

  #stop(): void {
    this.#setPending(false);
    clearTimeout(this.#timer);
    this.#abort?.abort();
    this.#abort = undefined;
  }

  #setPending(isPending: boolean): void {
    if (isPending !== this.#isPending) pending.add(isPending ? 1 : -1);
    this.#isPending = isPending;
  }

  async #load(): Promise<void> {
    const request = this.#request;
    if (!request) return;
    const abort = new AbortController();
    this.#abort = abort;
    this.#startedAt = Date.now();
    this.#isOutdated = false;
    this.isLoading = true;
    try {
      const data = await request(abort.signal);
      if (abort.signal.aborted) return;
      this.data = data;
      this.isOther = false;
      this.problem = undefined;
      this.receivedAt = Date.now();
      this.#retryMs = RETRY_MS_MIN;
    } catch (error) {
      if (abort.signal.aborted) return;
      this.#failed(Problem.from(error));
    }
    this.isLoading = false;
    this.#setPending(false);
    this.#abort = undefined;
    if (this.#isOutdated) this.refresh();
  }

  #failed(problem: Problem): void {
    const { status, code, message, hint = '' } = problem;
    this.problem = status === 0 ? new Problem({ status, code, message, hint: `${hint} The page tries again by itself.` }) : problem;
    if (problem.isTemporary) {
      this.#timer = setTimeout(() => void this.#load(), this.#retryMs);
      this.#retryMs = Math.min(this.#retryMs * 2, RETRY_MS_MAX);
    }
    // After other errors the data does not exist any more, or the user may no longer see it.
    if (this.isOther || !problem.isTemporary) this.data = undefined;
  }
}

/** Requests data again and again while the page is visible, for numbers whose changes are not reported. */
export function repeat(resource: Resource<unknown>, periodMs: number, isNeeded: () => boolean = () => true): void {
  let wasHidden = false;
  $effect(() => {
    if (!connection.isVisible) wasHidden = true;
    if (!connection.isVisible || !isNeeded()) return;
    if (wasHidden) resource.refresh();
    wasHidden = false;
    const timer = setInterval(() => resource.refresh(), periodMs);
    return () => clearInterval(timer);
  });
}
