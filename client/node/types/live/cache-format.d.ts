/**
 * The content of a cache file.
 */
export type Entry = {
    text: string;
    revision: number;
    readRevision: number;
    cluster: bigint;
    binary: string[];
};
/**
 * @param {Buffer} file
 * @param {Buffer} identity
 * @returns {Entry}
 */
export function decode(file: Buffer, identity: Buffer): Entry;
/**
 * @param {Buffer | undefined} key
 * @param {string} name
 * @param {Buffer} file
 */
export function decrypt(key: Buffer | undefined, name: string, file: Buffer): Buffer<ArrayBuffer>;
/**
 * @param {Entry} entry
 * @param {Buffer} identity
 */
export function encode(entry: Entry, identity: Buffer): Buffer<ArrayBuffer>;
/**
 * @param {Buffer} key
 * @param {string} name
 * @param {Buffer} content
 */
export function encrypt(key: Buffer, name: string, content: Buffer): Buffer<ArrayBuffer>;
/**
 * The content of a cache file.
 * @typedef {{ text: string, revision: number, readRevision: number, cluster: bigint, binary: string[] }} Entry
 */
/**
 * The bytes that say which document a file has.
 * @param {string[]} parts
 */
export function identityOf(parts: string[]): Buffer<ArrayBuffer>;
/** @param {Buffer} file */
export function isEncrypted(file: Buffer): boolean;
/** @param {Buffer} content */
export function sha256(content: Buffer): NonSharedBuffer;
