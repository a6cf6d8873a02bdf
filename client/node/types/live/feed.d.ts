export type Address = import("./address.js").Address;
export type Found = import("./events.js").Found;
export type AnyFollower = import("./follower.js").Follower<any>;
export type Link = import("./follower.js").Link;
/**
 * A document of a feed.
 */
export type Followed = {
    address: Address;
    followers: Set<AnyFollower>;
    /**
     * the id of the committed document that the followers have; empty to receive it again
     */
    known: string;
    content?: import("./follower.js").Content | undefined;
    /**
     * the text to which the next difference applies
     */
    base?: string | undefined;
    /**
     * why the caller may not read it
     */
    denial?: MeridianError | undefined;
    /**
     * waits until all instances use the next content
     */
    switching?: NodeJS.Timeout | undefined;
};
export class Feed {
    /**
     * @param {import('../session.js').Session} session
     * @param {Address} first
     * @param {Record<string, string>} headers
     */
    constructor(session: import("../session.js").Session, first: Address, headers: Record<string, string>);
    get followers(): import("./follower.js").Follower<any>[];
    get isEmpty(): boolean;
    /** @param {AnyFollower} follower */
    add(follower: AnyFollower): void;
    /** @param {AnyFollower} follower */
    remove(follower: AnyFollower): void;
    /** Returns the number of a stream that begins after this call, and so has all changes before it. */
    refresh(): number;
    close(): Promise<void>;
    #private;
}
import { MeridianError } from "../errors.js";
