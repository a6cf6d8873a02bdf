// The messages between the pages of a browser and their shared worker, the hub.
//
//   page --view, sign in, sign out--> hub --requests--> member
//   page <--access, changed topics--- hub <--one event stream per tenant

/**
 * Parts of the store that change together. `cluster` includes tenants, placement and backups. `rights`: the user may see
 * other parts of the store than before.
 */
export const TOPICS = ['keys', 'config', 'changes', 'access', 'audit', 'cluster', 'secrets', 'rights'] as const;
export type Topic = (typeof TOPICS)[number];

/** An error of the server, or of the connection to it. */
export interface ProblemBody {
  /** The HTTP status; 0 if there was no answer. */
  status: number;
  code: string;
  message: string;
  hint?: string;
  /** Parts of the message as fields, such as `permission`. */
  details?: Partial<Record<string, string[]>>;
}

/** What a page may do in its tenant. */
export type Access =
  | { state: 'starting' }
  /** It is not known whether the user is signed in. `reason`: the member has said why; without one, it does not answer. */
  | { state: 'unreachable'; reason?: string }
  /** Authentication is off. */
  | { state: 'open' }
  | { state: 'signed-in'; token: string; actor: string; name: string; endsMs: number; tenants: string[] }
  /** `ended`: there was a session, and it has ended. */
  | { state: 'signed-out'; ended: boolean };

/**
 * The result of signing out. `unconfirmed`: this browser is signed out, but copies of the sign-in may still be valid.
 * `no answer`: the browser still has its cookie, so signing out must be repeated.
 */
export type SignOut = 'confirmed' | 'unconfirmed' | 'no answer';

export interface Credentials {
  tenant: string;
  name?: string;
  password?: string;
  token?: string;
}

/** A change of a key, without its value. */
export interface KeyChange {
  /** The key in base64. */
  key: string;
  deleted: boolean;
  revision: number;
  /** The number of writes since the key was created. */
  version: number;
  valueBytes: number;
  /** When the hub received it. */
  unixMs: number;
}

export type FromPage =
  /** What the page shows now. `follows`: it needs the changes of keys. */
  | { kind: 'view'; tenant: string; visible: boolean; follows: boolean }
  | { kind: 'sign-in'; id: number; credentials: Credentials }
  | { kind: 'sign-out' }
  /** The server rejected this token. */
  | { kind: 'rejected'; token: string }
  /** The page holds this lock as long as it exists. */
  | { kind: 'life'; lock: string }
  | { kind: 'close' };

export type FromHub =
  | { kind: 'access'; tenant?: string; access: Access }
  /** `heardAt`: when the member was last heard, in milliseconds since 1970. */
  | { kind: 'stream'; connected: boolean; heardAt: number }
  | { kind: 'changed'; topics: readonly Topic[]; revision: number }
  /** From now on, the page receives all changes after this revision. */
  | { kind: 'following'; revision: number }
  /** `missed`: changes that are not included because there were too many. */
  | { kind: 'keys'; changes: KeyChange[]; missed: number }
  | { kind: 'signed-in'; id: number; problem?: ProblemBody }
  /** All pages delete their data. */
  | { kind: 'forget'; signOut: SignOut };
