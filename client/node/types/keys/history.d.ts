/**
 * A write or a deletion of a key.
 */
export type KeyVersion = {
    revision: number;
    /**
     * undefined for a deletion
     */
    entry: Entry | undefined;
    /**
     * undefined if it is not recorded
     */
    time: Date | undefined;
    /**
     * such as `user:ann`; only if it is recorded, and you have `read_meta` on the key
     */
    author: string | undefined;
};
/**
 * A write or a deletion of a key.
 * @typedef {object} KeyVersion
 * @property {number} revision
 * @property {Entry | undefined} entry undefined for a deletion
 * @property {Date | undefined} time undefined if it is not recorded
 * @property {string | undefined} author such as `user:ann`; only if it is recorded, and you have `read_meta` on the key
 */
/** The versions of a key, the newest first, for `for await`. Further pages are read when they are needed. */
export class KeyHistory {
    /**
     * Use `Keys.history`.
     * @param {import('../session.js').Session} session
     * @param {string} key in Base64
     * @param {any} first the first page
     */
    constructor(session: import("../session.js").Session, key: string, first: any);
    /** Versions that were replaced up to this revision are gone; zero if the tenant was never compacted. */
    compactedRevision: number;
    /** @returns {AsyncGenerator<KeyVersion, void, void>} */
    [Symbol.asyncIterator](): AsyncGenerator<KeyVersion, void, void>;
    #private;
}
/**
 * Reads a page of the versions before a revision.
 * @param {import('../session.js').Session} session
 * @param {string} key in Base64
 */
export function readHistory(session: import("../session.js").Session, key: string, before?: number): Promise<any>;
import { Entry } from "./entry.js";
