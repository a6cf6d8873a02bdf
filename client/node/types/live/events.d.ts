/**
 * A document, or why there is none.
 */
export type Found = {
    id: string;
    content?: import("./follower.js").Content | undefined;
    /**
     * replaces the text of the content
     */
    difference?: import("./difference.js").Difference | undefined;
    error?: MeridianError | undefined;
    /**
     * the content is to be checked, but not used yet
     */
    isPrepared: boolean;
    /**
     * when all instances begin to use it, in milliseconds since 1970
     */
    switchAt: number;
};
export type Receiver = {
    onDocument: (application: string, document: string, found: Found) => void;
    /**
     * the documents so far are those of this revision
     */
    onRevision: (readRevision: number) => void;
    /**
     * an agent says where its documents come from
     */
    onSource: (link: import("./follower.js").Link) => void;
};
/**
 * A document, or why there is none.
 * @typedef {object} Found
 * @property {string} id
 * @property {import('./follower.js').Content} [content]
 * @property {import('./difference.js').Difference} [difference] replaces the text of the content
 * @property {MeridianError} [error]
 * @property {boolean} isPrepared the content is to be checked, but not used yet
 * @property {number} switchAt when all instances begin to use it, in milliseconds since 1970
 */
/**
 * @typedef {object} Receiver
 * @property {(application: string, document: string, found: Found) => void} onDocument
 * @property {(readRevision: number) => void} onRevision the documents so far are those of this revision
 * @property {(link: import('./follower.js').Link) => void} onSource an agent says where its documents come from
 */
/**
 * Returns a function for the lines of a stream. It fails with the reason for which the member ends the stream.
 * @param {Receiver} receiver
 */
export function eventReader(receiver: Receiver): (/** @type {string} */ line: string) => void;
/**
 * @param {any} data
 * @returns {import('./follower.js').Link}
 */
export function linkOf({ source, message, code }: any): import("./follower.js").Link;
import { MeridianError } from "../errors.js";
