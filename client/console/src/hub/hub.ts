// The hub serves all pages of a browser: it holds their sessions and reads one event stream for each tenant in view.
//
// It runs in a shared worker. Without shared workers each page has a hub of its own.

import { Feed } from './feed';
import { type Access, type FromHub, type FromPage, type ProblemBody, TOPICS } from './protocol';
import { Sessions } from './sessions';

/** What a connected page shows. */
interface View {
  tenant: string;
  visible: boolean;
  follows: boolean;
  /** The access that the page knows, as JSON. */
  told: string;
}

/** A session is renewed while a page was visible within this time. The server ends unused sessions after 30 minutes. */
export const UNUSED_MS_MAX = 25 * 60_000;
/** Browsers open at most six connections to a member without HTTP/2, and pages need some of them. */
const FEEDS_MAX = 2;
const RETRY_MS = 1_000;
const TICK_MS = 5_000;
/** If the time between two ticks is longer, the computer has slept: connections look open, but they are not. */
const ASLEEP_MS_MIN = 30_000;

export class Hub {
  readonly #views = new Map<MessagePort, View>();
  readonly #feeds = new Map<string, Feed>();
  readonly #access = new Map<string, Access>();
  #usedAt = Date.now();
  #retry: ReturnType<typeof setTimeout> | undefined;
  #tickedAt = Date.now();
  readonly #sessions = new Sessions(
    () => this.#isUsed(),
    () => void this.#refresh({ areSessionsCurrent: true }),
  );

  constructor() {
    setInterval(() => this.#tick(), TICK_MS);
  }

  connect(port: MessagePort): void {
    port.onmessage = ({ data }: MessageEvent<FromPage>) => void this.#receive(port, data);
  }

  async #receive(port: MessagePort, message: FromPage): Promise<void> {
    switch (message.kind) {
      case 'view': {
        const { tenant, visible, follows } = message;
        const before = this.#views.get(port);
        const told = before?.tenant === tenant ? before.told : '';
        this.#views.set(port, { tenant, visible, follows, told });
        if (visible) this.#usedAt = Date.now();
        await this.#admit(tenant);
        this.#arrange();
        this.#welcome(port, before, message);
        break;
      }
      case 'sign-in': {
        const problem = await this.#sessions.signIn(message.credentials);
        const answer: FromHub = { kind: 'signed-in', id: message.id };
        post(port, problem ? { ...answer, problem } : answer);
        break;
      }
      case 'sign-out': {
        for (const feed of this.#feeds.values()) feed.close();
        this.#feeds.clear();
        const signOut = await this.#sessions.signOut();
        for (const one of new Set([port, ...this.#views.keys()])) post(one, { kind: 'forget', signOut });
        break;
      }
      case 'rejected':
        await this.#rejected(message.token);
        break;
      case 'life':
        // Browsers end some pages without an event. Their sessions and streams must end.
        await navigator.locks.request(message.lock, () => this.#forget(port));
        break;
      case 'close':
        this.#forget(port);
        break;
    }
  }

  #forget(port: MessagePort): void {
    this.#views.delete(port);
    this.#arrange();
  }

  #tick(): void {
    const now = Date.now();
    if (now - this.#tickedAt > ASLEEP_MS_MIN) for (const feed of this.#feeds.values()) feed.restart();
    this.#tickedAt = now;
    // Pages of further tenants have no stream. They request their data again.
    for (const [port, view] of this.#views) {
      const hasFeed = this.#feeds.has(view.tenant) || !isAdmitted(this.#access.get(view.tenant));
      if (view.visible && !hasFeed) post(port, { kind: 'changed', topics: TOPICS, revision: 0 });
    }
  }

  /** Sends a page what it missed before its view changed. */
  #welcome(port: MessagePort, before: View | undefined, view: { tenant: string; follows: boolean }): void {
    const feed = this.#feeds.get(view.tenant);
    if (!feed) return;
    if (before?.tenant !== view.tenant) post(port, { kind: 'stream', connected: feed.isConnected, heardAt: feed.heardAt });
    if (!view.follows || before?.follows) return;
    post(port, { kind: 'keys', changes: feed.recent, missed: 0 });
    // A feed that has just begun sends this message itself.
    if (feed.followedRevision > 0) post(port, { kind: 'following', revision: feed.followedRevision });
  }

  /** Finds out whether the pages of a tenant may show it, and tells them. */
  async #admit(tenant: string, areSessionsCurrent = false): Promise<void> {
    const access = this.#sessions.known(tenant) ?? (await this.#sessions.access(tenant, areSessionsCurrent));
    this.#access.set(tenant, access);
    const text = JSON.stringify(access);
    for (const [port, view] of this.#views) {
      if (view.tenant !== tenant || view.told === text) continue;
      view.told = text;
      post(port, { kind: 'access', tenant, access });
    }
    if (access.state === 'unreachable') {
      clearTimeout(this.#retry);
      this.#retry = setTimeout(() => void this.#refresh(), RETRY_MS);
    }
  }

  /** The sessions have changed. */
  async #refresh({ areSessionsCurrent = false } = {}): Promise<void> {
    const tenants = new Set([...this.#views.values()].map((view) => view.tenant));
    for (const tenant of tenants) await this.#admit(tenant, areSessionsCurrent);
    this.#arrange();
  }

  /** The server rejected a token, or a request without one. */
  async #rejected(token: string): Promise<void> {
    const isCurrent = [...this.#access.values()].some((one) => one.state === 'signed-in' && one.token === token);
    if (token === '') for (const tenant of this.#access.keys()) this.#sessions.closed(tenant);
    if (isCurrent) await this.#sessions.renew();
    await this.#refresh();
  }

  /** Opens and closes streams, so that there is one for each tenant in view. */
  #arrange(): void {
    const views = [...this.#views.values()];
    const shown = views.filter((view) => view.visible);
    const wanted = new Set((shown.length > 0 ? shown : views).map((view) => view.tenant));
    const tenants = [...wanted].filter((tenant) => isAdmitted(this.#access.get(tenant))).slice(-FEEDS_MAX);
    for (const [tenant, feed] of this.#feeds) {
      if (tenants.includes(tenant)) continue;
      feed.close();
      this.#feeds.delete(tenant);
    }
    for (const tenant of tenants) {
      const feed = this.#feeds.get(tenant) ?? this.#feed(tenant);
      this.#feeds.set(tenant, feed);
      feed.follow(shown.some((view) => view.follows && view.tenant === tenant));
    }
  }

  #feed(tenant: string): Feed {
    const tell = (message: FromHub, isMeant: (view: View) => boolean = () => true): void => {
      for (const [port, view] of this.#views) {
        if (view.tenant === tenant && isMeant(view)) post(port, message);
      }
    };
    return new Feed(tenant, () => this.#access.get(tenant), {
      changed: (topics, revision) => tell({ kind: 'changed', topics, revision }),
      following: (revision) => tell({ kind: 'following', revision }, (view) => view.follows),
      keys: (changes, missed) => tell({ kind: 'keys', changes, missed }, (view) => view.follows),
      connected: (connected) => tell({ kind: 'stream', connected, heardAt: this.#feeds.get(tenant)?.heardAt ?? Date.now() }),
      rejected: (problem) => this.#streamRejected(tenant, problem),
    });
  }

  async #streamRejected(tenant: string, problem: ProblemBody): Promise<boolean> {
    if (problem.status !== 401) return true;
    const access = this.#access.get(tenant);
    await this.#rejected(access?.state === 'signed-in' ? access.token : '');
    return this.#feeds.has(tenant);
  }

  #isUsed(): boolean {
    if ([...this.#views.values()].some((view) => view.visible)) this.#usedAt = Date.now();
    return Date.now() - this.#usedAt < UNUSED_MS_MAX;
  }
}

function isAdmitted(access: Access | undefined): boolean {
  return access?.state === 'open' || access?.state === 'signed-in';
}

function post(port: MessagePort, message: FromHub): void {
  port.postMessage(message);
}
