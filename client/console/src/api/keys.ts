// Keys as etcd's clients see them. Names and values are binary text, see `bytes.ts`.

import { fromBase64, toBase64 } from './bytes';
import type { Api } from './description';
import { post } from './request';

export interface Key {
  name: string;
  value: string;
  createRevision: number;
  modRevision: number;
  /** The number of writes since the key was created. */
  version: number;
  /** In hexadecimal, as on the command line; empty if there is none. */
  lease: string;
}

interface WireKey {
  key: string;
  value?: string;
  create_revision: string;
  mod_revision: string;
  version: string;
  lease?: string;
}

function read(wire: WireKey): Key {
  return {
    name: fromBase64(wire.key),
    value: fromBase64(wire.value ?? ''),
    createRevision: Number(wire.create_revision),
    modRevision: Number(wire.mod_revision),
    version: Number(wire.version),
    lease: wire.lease && wire.lease !== '0' ? BigInt.asUintN(64, BigInt(wire.lease)).toString(16) : '',
  };
}

/** Reads a key, at a revision if it is not 0. If it has not changed since it was `known`, its value is not sent again. */
export async function readKey(name: string, revision: number, signal: AbortSignal, known?: Key): Promise<Key | undefined> {
  const body = { key: toBase64(name), revision: String(revision), min_mod_revision: String(known ? known.modRevision + 1 : 0) };
  const { kvs, count } = await post<{ kvs?: WireKey[]; count?: string }>('/v3/kv/range', body, { signal });
  if (kvs?.[0]) return read(kvs[0]);
  // Keys that are only left out are counted.
  return Number(count ?? 0) > 0 ? known : undefined;
}

/**
 * Writes a key if its last change is still that of `modRevision`, 0 if it must not exist. Returns whether it was written.
 */
export async function writeKey(name: string, value: string, modRevision: number): Promise<boolean> {
  const key = toBase64(name);
  const request_put = { key, value: toBase64(value), ignore_lease: modRevision > 0 };
  return guarded(key, modRevision, { request_put });
}

/** Deletes a key if its last change is still that of `modRevision`. Returns whether it was deleted. */
export function deleteKey(name: string, modRevision: number): Promise<boolean> {
  const key = toBase64(name);
  return guarded(key, modRevision, { request_delete_range: { key } });
}

async function guarded(key: string, modRevision: number, operation: object): Promise<boolean> {
  const compare = [{ key, target: 'MOD', result: 'EQUAL', mod_revision: String(modRevision) }];
  const { succeeded } = await post<{ succeeded?: boolean }>('/v3/kv/txn', { compare, success: [operation] });
  return succeeded ?? false;
}

/** A key or a folder in a list. */
export interface Entry {
  /** The complete name; that of a folder ends with `/`. */
  name: string;
  /** The number of keys in the folder; 0 for a key. */
  keys: number;
  revision: number;
  /** Absent if the user may not read the value. */
  valueBytes?: number | undefined;
}

export interface Page {
  entries: Entry[];
  /** Where the next page begins; empty on the last page. */
  next: string;
  /** The number of all keys with the prefix; 0 in searches. */
  total: number;
  revision: number;
}

type WirePage = Api['ListKeysResponse'];

function readPage({ folders = [], keys, next, keys_total: total = 0, revision }: WirePage): Page {
  const entries = [
    ...folders.map((one): Entry => ({ name: fromBase64(one.prefix), keys: one.keys, revision: 0 })),
    ...keys.map(
      (one): Entry => ({ name: fromBase64(one.key), keys: 0, revision: one.mod_revision, valueBytes: one.value_bytes }),
    ),
  ];
  if (folders.length > 0) entries.sort((a, b) => (a.name < b.name ? -1 : 1));
  return { entries, next, total, revision };
}

/** One level of the tree of keys. */
export async function readLevel(prefix: string, cursor: string, limit: number, signal: AbortSignal): Promise<Page> {
  return readPage(await post<WirePage>('/v1/keys/list', { prefix: toBase64(prefix), cursor, limit }, { signal }));
}

/**
 * Keys whose name contains all words of a text, in any order, possibly with a typing error. A page can be short or empty although it
 * is not the last one.
 */
export async function searchKeys(text: string, cursor: string, limit: number, signal: AbortSignal, allowsErrors = false): Promise<Page> {
  return readPage(await post<WirePage>('/v1/keys/search', { text, cursor, limit, allow_typing_errors: allowsErrors }, { signal }));
}

export type KeyVersion = Api['KeyVersion'];
export type KeyDifference = Api['KeyDifference'];
export type KeyHistory = Api['KeyHistoryResponse'];
export type Restored = Api['RestoreKeysResponse'];

/** A page of the versions of a key before a revision, the newest first. The first page is that before revision 0. */
export function readHistory(name: string, before: number, limit: number, signal: AbortSignal): Promise<KeyHistory> {
  return post('/v1/keys/history', { key: toBase64(name), before, limit }, { signal });
}

/** Compares a key at two revisions. The list is empty if the values are equal. */
export async function compareKey(name: string, from: number, to: number, signal: AbortSignal): Promise<KeyDifference[]> {
  const body = { key: toBase64(name), from_revision: from, to_revision: to };
  return (await post<Api['DiffKeysResponse']>('/v1/keys/diff', body, { signal })).differences;
}

/** A key, or all keys with a prefix, and the revision whose values they should get. */
export interface Restore {
  name: string;
  isPrefix: boolean;
  revision: number;
}

const restoreRequest = ({ name, isPrefix, revision }: Restore) => ({ key: toBase64(name), prefix: isPrefix, to_revision: revision });

export function previewRestore(restore: Restore, signal: AbortSignal): Promise<Restored> {
  return post('/v1/keys/restore', { ...restoreRequest(restore), dry_run: true }, { signal });
}

/** Fails with `RESTORE_CONFLICT` if it would change a key that was written after the preview. */
export function restoreKeys(restore: Restore, preview: Restored): Promise<Restored> {
  return post('/v1/keys/restore', { ...restoreRequest(restore), unchanged_since: preview.read_revision });
}
