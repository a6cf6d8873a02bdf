// Requests to the HTTP API.

import { NO_ANSWER, problemOf } from '../hub/answer';
import { PREFIX } from '../hub/base';
import type { ProblemBody } from '../hub/protocol';
import { connection } from './connection.svelte';
import { write } from './json';

const TIMEOUT_MS = 20_000;
/** The headers of a kill switch and of the requests that lead to it: an overloaded member lets them pass. */
export const URGENT = { 'Meridian-Urgent': 'true' };

/** The code of the problem if the answer did not come in time. */
export const TOO_SLOW = 'TIMEOUT';
/** The code of the problem if a write may or may not have been applied. */
export const NOT_KNOWN = 'OUTCOME_UNKNOWN';
/** After these, also a proxy or a member does not know what became of a request. */
const UNCERTAIN = [0, 500, 502, 503, 504];

/** A request that failed. */
export class Problem extends Error implements ProblemBody {
  readonly status: number;
  readonly code: string;
  readonly hint?: string;
  readonly details?: Partial<Record<string, string[]>>;

  constructor(body: ProblemBody) {
    super(body.message);
    this.status = body.status;
    this.code = body.code;
    if (body.hint) this.hint = body.hint;
    if (body.details) this.details = body.details;
  }

  /** Whether the same request can succeed later. */
  get isTemporary(): boolean {
    return this.status === 0 || this.status === 429 || this.status >= 500;
  }

  /** The problem behind an exception. */
  static from(error: unknown): Problem {
    return error instanceof Problem ? error : new Problem({ ...NO_ANSWER, message: String(error) });
  }
}

export interface Options {
  query?: Record<string, string | number | undefined>;
  /** Sent as JSON; may contain `RawJson`. */
  body?: unknown;
  headers?: Record<string, string>;
  /** Only reads can be aborted. */
  signal?: AbortSignal;
  /** Whether a POST without a signal changes nothing. */
  isRead?: boolean;
  /** Whether a write is applied again if it is repeated, because it says what the result must be. */
  isRepeatable?: boolean;
  /** Whether the member answers this read from its own state, also without a leader. */
  isLocal?: boolean;
  /** The time for the whole response. Large files need more than the default. */
  timeoutMs?: number;
}

/** The last write, if its outcome is not known. The member applies a repetition with the same ID at most once. */
let unanswered: { request: string; id: string } | undefined;

/**
 * Whether the member had a leader when it last answered. Without one, each read waits for seconds, and a few of them occupy all
 * connections of the browser. So reads ask to fail at once until one has succeeded; afterwards they wait through an election.
 */
let hasLeader = false;
const NEEDS_LEADER = { 'Grpc-Metadata-Hasleader': 'true' };

export const randomId = (): string => Array.from(crypto.getRandomValues(new Uint8Array(8)), (byte) => byte.toString(16).padStart(2, '0')).join('');

export async function send(method: string, path: string, options: Options = {}): Promise<Response> {
  if (method === 'GET' || options.signal || options.isRead) return read(method, path, options);
  const request = write([connection.actor, method, path, options.query, options.headers, options.body]);
  const id = unanswered?.request === request && !options.isRepeatable ? unanswered.id : `console-${randomId()}`;
  unanswered = undefined;
  try {
    return await attempt(method, path, { ...options, headers: { ...options.headers, 'Meridian-Request-Id': id } }, true);
  } catch (error) {
    const { status, message } = Problem.from(error);
    if (!UNCERTAIN.includes(status)) throw error;
    unanswered = { request, id };
    const hint = 'It may or may not have taken effect, and it is not repeated by itself. Press the button again: this is safe in both cases.';
    throw new Problem({ status, code: NOT_KNOWN, message, hint });
  }
}

async function read(method: string, path: string, options: Options): Promise<Response> {
  const failsAtOnce = !hasLeader && !options.isLocal;
  try {
    const response = await attempt(method, path, failsAtOnce ? { ...options, headers: { ...options.headers, ...NEEDS_LEADER } } : options, true);
    hasLeader ||= failsAtOnce;
    return response;
  } catch (error) {
    if (error instanceof Problem && error.status >= 503) hasLeader = false;
    throw error;
  }
}

async function attempt(method: string, path: string, options: Options, mayRepeat: boolean): Promise<Response> {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(options.query ?? {})) {
    if (value !== undefined && value !== '') query.set(name, String(value));
  }
  const address = query.size > 0 ? `${path}?${query}` : path;
  const identity = connection.headers();
  const headers: Record<string, string> = { ...identity, ...options.headers };
  const init: RequestInit = { method, headers, cache: 'no-store' };
  if (options.body !== undefined) {
    headers['Content-Type'] = 'application/json';
    init.body = write(options.body);
  }
  const timeout = AbortSignal.timeout(options.timeoutMs ?? TIMEOUT_MS);
  init.signal = options.signal ? AbortSignal.any([options.signal, timeout]) : timeout;
  let response: Response;
  try {
    response = await fetch(PREFIX + address, init);
  } catch (error) {
    if (options.signal?.aborted) throw error;
    const isLate = error instanceof DOMException && error.name === 'TimeoutError';
    throw new Problem(isLate ? { ...NO_ANSWER, code: TOO_SLOW } : NO_ANSWER);
  }
  if (response.ok) return response;
  if (response.status === 401 && mayRepeat && (await connection.rejected(identity))) {
    return attempt(method, path, options, false);
  }
  throw new Problem(await problemOf(response));
}

export async function get<T>(path: string, options: Options = {}): Promise<T> {
  return (await (await send('GET', path, options)).json()) as T;
}

export async function post<T>(path: string, body: unknown = {}, options: Options = {}): Promise<T> {
  return (await (await send('POST', path, { ...options, body })).json()) as T;
}

/** Parts of a path, encoded. */
export function path(strings: TemplateStringsArray, ...parts: string[]): string {
  return String.raw({ raw: strings }, ...parts.map(encodeURIComponent));
}
