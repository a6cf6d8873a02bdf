// The signed-in user of each tenant.
//
// A session is valid for five minutes. The hub renews it with a cookie that only `/ui/session` reads. Tokens are kept in
// memory only.

import { NO_ANSWER, problemOf } from './answer';
import { PREFIX } from './base';
import type { Access, Credentials, ProblemBody, SignOut } from './protocol';

interface Session {
  tenant: string;
  token: string;
  actor: string;
  /** The name from the identity provider, if there is one. */
  name?: string;
  /** The end of the sign-in. */
  ends_unix_ms?: number;
  expires_unix_ms: number;
}

/** A session is renewed this long before it expires. */
const RENEW_BEFORE_MS = 60_000;
const RETRY_MS = 5_000;

const json = { 'Content-Type': 'application/json' };

export class Sessions {
  #sessions: Session[] = [];
  /** Tenants without authentication. */
  #open = new Set<string>();
  #hadSession = false;
  #renewal: Promise<'renewed' | 'ended' | 'no answer'> | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** `isUsed` says whether somebody has looked at a page recently; unused sessions are not renewed. */
  constructor(
    private readonly isUsed: () => boolean,
    private readonly changed: () => void,
  ) {}

  /** The last known access to a tenant. */
  known(tenant: string): Access | undefined {
    const session = this.#sessions.find((one) => one.tenant === tenant);
    if (session) {
      const tenants = this.#sessions.map((one) => one.tenant);
      return { state: 'signed-in', token: session.token, actor: session.actor, name: session.name ?? '', endsMs: session.ends_unix_ms ?? 0, tenants };
    }
    return this.#open.has(tenant) ? { state: 'open' } : undefined;
  }

  /** `areCurrent`: the sessions have just been renewed. Another renewal would make the hub ask again, without end. */
  async access(tenant: string, areCurrent: boolean): Promise<Access> {
    const known = this.known(tenant);
    if (known) return known;

    const response = await askIn(tenant, '/v1/access/whoami', {});
    if (!response) return { state: 'unreachable' };
    if (response.status >= 500) return this.#accessWithoutCluster(tenant, await problemOf(response));
    if (response.ok && !((await response.json()) as { authenticated: boolean }).authenticated) return this.#opened(tenant);

    if (!areCurrent && (await this.renew()) === 'no answer') return { state: 'unreachable' };
    return this.known(tenant) ?? { state: 'signed-out', ended: this.#hadSession };
  }

  /**
   * A member without a majority cannot say who the user is, but it still shows the state of the cluster. It renews existing
   * sessions, and answers a local read if it needs no credentials.
   */
  async #accessWithoutCluster(tenant: string, problem: ProblemBody): Promise<Access> {
    // An error without a code comes from a proxy.
    if (problem.code.startsWith('HTTP_')) return { state: 'unreachable' };

    // Each renewal makes the hub ask for the access again, so sessions that it has are not renewed here.
    if (this.#sessions.length === 0) await this.renew();
    const known = this.known(tenant);
    if (known) return known;

    // This is a guess and is not remembered: `meridian dev --as` also answers when authentication is on.
    const local = await askIn(tenant, '/v3/kv/range', { key: 'AA==', serializable: true, count_only: true });
    return local?.ok ? { state: 'open' } : { state: 'unreachable', reason: problem.message };
  }

  #opened(tenant: string): Access {
    this.#open.add(tenant);
    return { state: 'open' };
  }

  /** Forgets that authentication was off in a tenant: it may have been enabled. */
  closed(tenant: string): void {
    this.#open.delete(tenant);
  }

  async signIn(credentials: Credentials): Promise<ProblemBody | undefined> {
    const body = JSON.stringify(credentials);
    // The answer to a rejected renewal deletes the cookie, even if it is newer.
    await this.#renewal;
    const response = await send('/ui/session', { method: 'POST', headers: json, body });
    if (!response) return NO_ANSWER;
    if (!response.ok) return problemOf(response);
    await this.#take(response);
    return undefined;
  }

  /** Renews all sessions. Concurrent calls share one request. */
  renew(): Promise<'renewed' | 'ended' | 'no answer'> {
    this.#renewal ??= this.#renew().finally(() => {
      this.#renewal = undefined;
    });
    return this.#renewal;
  }

  async signOut(): Promise<SignOut> {
    this.#forget();
    this.#hadSession = false;
    const response = await send('/ui/session/end', { method: 'POST' });
    if (!response) return 'no answer';
    return response.ok ? 'confirmed' : 'unconfirmed';
  }

  async #renew(): Promise<'renewed' | 'ended' | 'no answer'> {
    const response = await send('/ui/session/renew', { method: 'POST' });
    if (response?.ok) {
      await this.#take(response);
      return 'renewed';
    }
    if (response && response.status < 500 && response.status !== 429) {
      const wereSignedIn = this.#sessions.length > 0;
      this.#forget();
      // Otherwise nothing has changed, and who asks for the access would ask again without end.
      if (wereSignedIn) this.changed();
      return 'ended';
    }
    const now = Date.now();
    this.#sessions = this.#sessions.filter((one) => one.expires_unix_ms > now);
    this.#schedule(RETRY_MS);
    return 'no answer';
  }

  async #take(response: Response): Promise<void> {
    const { sessions } = (await response.json()) as { sessions: Session[] };
    this.#sessions = sessions;
    this.#hadSession = true;
    const first = Math.min(...sessions.map((one) => one.expires_unix_ms));
    this.#schedule(Math.max(first - Date.now() - RENEW_BEFORE_MS, 1_000));
    this.changed();
  }

  #schedule(delay: number): void {
    clearTimeout(this.#timer);
    if (this.#sessions.length === 0) return;
    this.#timer = setTimeout(() => {
      if (this.isUsed()) void this.renew();
      else this.#schedule(RETRY_MS);
    }, delay);
  }

  #forget(): void {
    clearTimeout(this.#timer);
    this.#sessions = [];
  }
}

/** Sends a request without credentials. */
function askIn(tenant: string, path: string, body: object): Promise<Response | undefined> {
  return send(path, { method: 'POST', headers: { ...json, 'Meridian-Tenant': tenant }, body: JSON.stringify(body) });
}

async function send(path: string, request: RequestInit): Promise<Response | undefined> {
  try {
    return await fetch(PREFIX + path, { ...request, cache: 'no-store', signal: AbortSignal.timeout(15_000) });
  } catch {
    return undefined;
  }
}
