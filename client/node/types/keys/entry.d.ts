/**
 * texts are UTF-8
 */
export type Bytes = string | Uint8Array;
/**
 * Keys from `key` up to, but without, `range_end`, both in Base64. Without an end: one key.
 */
export type Range = {
    key: string;
    range_end?: string;
};
/** @typedef {string | Uint8Array} Bytes texts are UTF-8 */
/**
 * Keys from `key` up to, but without, `range_end`, both in Base64. Without an end: one key.
 * @typedef {{ key: string, range_end?: string }} Range
 */
/** A key with its value. */
export class Entry {
    /** @param {Record<string, string | undefined>} fields as a member sends them */
    constructor({ key, value, mod_revision, create_revision, version, lease }: Record<string, string | undefined>);
    /** The key as text. */
    key: string;
    value: Buffer<ArrayBuffer>;
    /** The revision of the last change. */
    revision: number;
    createRevision: number;
    /** The number of writes since the key was created. */
    version: number;
    /** The id of the lease with which the key ends. */
    lease: string | undefined;
    get keyBytes(): Buffer<ArrayBuffer>;
    /** The value as text. */
    text(): string;
    /**
     * The value as parsed JSON.
     * @returns {any}
     */
    json(): any;
    #private;
}
/**
 * @param {Bytes} given
 * @param {string} what
 */
export function bytesOf(given: Bytes, what: string): Buffer<ArrayBufferLike>;
/** @param {Bytes} key */
export function encodeKey(key: Bytes): string;
/** @param {Bytes} value */
export function encodeValue(value: Bytes): string;
/** @param {{ kvs?: Record<string, string>[] } | undefined} range the answer to a read of one key */
export function entryOf(range: {
    kvs?: Record<string, string>[];
} | undefined): Entry | undefined;
/**
 * The keys that begin with a prefix; all for an empty one.
 * @param {Bytes} prefix
 * @returns {Range}
 */
export function rangeOf(prefix: Bytes): Range;
/** @param {Bytes} prefix */
export function rangeToDelete(prefix: Bytes): Range;
