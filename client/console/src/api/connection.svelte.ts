// The connection of a page to the hub: who is signed in, whether the member answers, and what has changed.

import { Hub } from '../hub/hub';
import type { Access, Credentials, FromHub, FromPage, KeyChange, ProblemBody, SignOut, Topic } from '../hub/protocol';
import { router } from '../router.svelte';

/** Connects to the shared worker, or to a hub in this page if the browser has no shared workers. */
function connect(): MessagePort {
  if ('SharedWorker' in globalThis) {
    const address = new URL(/* @vite-ignore */ './hub.js', import.meta.url).href;
    const worker = new SharedWorker(trusted(address), { type: 'module', name: 'meridian' });
    return worker.port;
  }
  const { port1, port2 } = new MessageChannel();
  new Hub().connect(port1);
  return port2;
}

interface TrustedTypes {
  createPolicy: (name: string, rules: object) => { createScriptURL: (address: string) => string };
}

/** The policy of the server allows only addresses of scripts that are marked as trusted. */
function trusted(address: string): string {
  const { trustedTypes } = globalThis as { trustedTypes?: TrustedTypes };
  const rules = { createScriptURL: (text: string) => text };
  return trustedTypes ? trustedTypes.createPolicy('meridian', rules).createScriptURL(address) : address;
}

/** Receives the changes of keys. */
export interface KeyListener {
  /** `missed`: changes that are not included because there were too many. */
  changed: (changes: KeyChange[], missed: number) => void;
  /** All changes after this revision follow. */
  following?: (revision: number) => void;
}

/** The result of signing out is kept while the page is loaded again, unless everything is done. */
const SIGN_OUT = 'sign-out';

/** Renewing a session takes one request. */
const RENEWAL_MS_MAX = 3_000;

const STARTING: Access = { state: 'starting' };

class Connection {
  #told = $state.raw<{ tenant: string; access: Access }>();
  /** Begins anew with each tenant, so that neither the session nor the screen of the previous one is used. */
  readonly access = $derived(this.#told?.tenant === router.tenant ? this.#told.access : STARTING);
  /** The name of the user who is or was signed in; empty without authentication. */
  actor = $state('');
  isConnected = $state(true);
  /** When the member was last heard before the connection was lost, in milliseconds since 1970; 0 while it is there. */
  lostAt = $state(0);
  isVisible = $state(!document.hidden);
  /** How the user signed out, if the page must still report it. */
  readonly signedOut = sessionStorage.getItem(SIGN_OUT) as SignOut | null;
  /** How often each topic has changed. */
  readonly #changes = $state<Partial<Record<Topic, number>>>({});
  readonly #port = connect();
  readonly #answers = new Map<number, (problem?: ProblemBody) => void>();
  readonly #followers = new Set<KeyListener>();
  /** Called when the access changes. */
  readonly #waiting = new Set<() => void>();
  #requests = 0;

  constructor() {
    this.#port.onmessage = ({ data }: MessageEvent<FromHub>) => this.#receive(data);
    document.addEventListener('visibilitychange', () => {
      this.isVisible = !document.hidden;
      this.#show();
    });
    addEventListener('hashchange', () => this.#show());
    addEventListener('pagehide', () => this.#send({ kind: 'close' }));
    addEventListener('pageshow', (event) => {
      // A page from the browser's cache may be that of another user.
      if (event.persisted) location.reload();
    });
    this.#live();
    sessionStorage.removeItem(SIGN_OUT);
    if (this.signedOut === 'no answer') this.signOut();
    else this.#show();
  }

  /** A number that grows whenever one of the topics changes. */
  changes(topics: readonly Topic[]): number {
    return topics.reduce((sum, topic) => sum + (this.#changes[topic] ?? 0), 0);
  }

  /** Headers that identify the user, or the tenant if authentication is off. */
  headers(): Record<string, string> {
    if (this.access.state === 'signed-in') return { Authorization: `Bearer ${this.access.token}` };
    return { 'Meridian-Tenant': router.tenant };
  }

  /** The server rejected a request with these headers. Returns whether there is another session to try it with. */
  async rejected(headers: Record<string, string>): Promise<boolean> {
    const token = headers.Authorization?.replace('Bearer ', '') ?? '';
    const isSame = () => this.access.state === 'signed-in' && this.access.token === token;
    if (token === '' || isSame()) {
      this.#send({ kind: 'rejected', token });
      await new Promise<void>((done) => {
        this.#waiting.add(done);
        setTimeout(done, RENEWAL_MS_MAX);
      });
    }
    return this.access.state === 'signed-in' && !isSame();
  }

  signIn(credentials: Credentials): Promise<ProblemBody | undefined> {
    const id = ++this.#requests;
    this.#send({ kind: 'sign-in', id, credentials });
    return new Promise((done) => this.#answers.set(id, done));
  }

  signOut(): void {
    this.#send({ kind: 'sign-out' });
  }

  /** Sends all changes of keys to `listener` until the returned function is called. */
  followKeys(listener: KeyListener): () => void {
    this.#followers.add(listener);
    this.#show();
    return () => {
      this.#followers.delete(listener);
      // Later, because an effect that ends would still read the tenant before a change of the address.
      queueMicrotask(() => this.#show());
    };
  }

  /** Holds a lock as long as the page exists. Without TLS, browsers have no locks. */
  #live(): void {
    if (!('locks' in navigator)) return;
    const lock = `meridian ${Math.random()}`;
    void navigator.locks.request(lock, () => {
      this.#send({ kind: 'life', lock });
      return new Promise(() => {});
    });
  }

  #show(): void {
    const follows = this.#followers.size > 0;
    this.#send({ kind: 'view', tenant: router.tenant, visible: !document.hidden, follows });
  }

  #send(message: FromPage): void {
    this.#port.postMessage(message);
  }

  #receive(message: FromHub): void {
    switch (message.kind) {
      case 'access':
        // The hub of an earlier version, which other pages may keep running, names no tenant.
        this.#told = { tenant: message.tenant ?? router.tenant, access: message.access };
        if (message.access.state === 'signed-in') this.actor = message.access.actor;
        if (message.access.state === 'open') this.actor = '';
        for (const done of this.#waiting) done();
        this.#waiting.clear();
        break;
      case 'stream':
        this.isConnected = message.connected;
        this.lostAt = message.connected ? 0 : message.heardAt;
        break;
      case 'changed':
        for (const topic of message.topics) this.#changes[topic] = (this.#changes[topic] ?? 0) + 1;
        break;
      case 'keys':
        for (const listener of this.#followers) listener.changed(message.changes, message.missed);
        break;
      case 'following':
        for (const listener of this.#followers) listener.following?.(message.revision);
        break;
      case 'signed-in':
        this.#answers.get(message.id)?.(message.problem);
        this.#answers.delete(message.id);
        break;
      case 'forget':
        sessionStorage.clear();
        localStorage.clear();
        router.forgetEnvironment();
        if (message.signOut !== 'confirmed') sessionStorage.setItem(SIGN_OUT, message.signOut);
        location.reload();
        break;
    }
  }
}

export const connection = new Connection();
