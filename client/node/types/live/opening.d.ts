export type Address = import("./address.js").Address;
export type Content = import("./follower.js").Content;
export type AnyFollower = import("./follower.js").Follower<any>;
export type Session = import("../session.js").Session;
export type Timing = {
    began?: number;
    timeoutMs?: number;
};
export type Start = {
    /**
     * whether the follower's first value may be used
     */
    hasDefault?: boolean | undefined;
    /**
     * a refusal of the members does not prevent the start either
     */
    neverFails?: boolean | undefined;
    timeoutMs?: number | undefined;
};
/**
 * Waits for the first content of what only streams deliver: secrets and the definitions of flags.
 * @param {AnyFollower} follower
 * @param {Required<Timing>} timing
 */
export function awaitStream(follower: AnyFollower, { began, timeoutMs }: Required<Timing>): Promise<void>;
/**
 * @template T
 * @param {T} value the default
 * @param {Omit<import('./follower.js').Binding<T>, 'cacheFile'>} binding
 * @param {string | undefined} cache the folder
 */
export function createFollower<T>(value: T, binding: Omit<import("./follower.js").Binding<T>, "cacheFile">, cache: string | undefined): Follower<T>;
/**
 * Gives a follower its first value, and follows its changes from then on.
 * @param {AnyFollower} follower
 * @param {Start} start
 */
export function open(follower: AnyFollower, start: Start): Promise<void>;
/**
 * Reads a document once.
 * @param {Session} session
 * @param {Address} address
 * @param {Timing} [timing]
 * @returns {Promise<Content>}
 */
export function readDocument(session: Session, address: Address, timing?: Timing): Promise<Content>;
import { Follower } from "./follower.js";
