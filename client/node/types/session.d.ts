export type AnyFollower = import("./live/follower.js").Follower<any>;
export type Resource = {
    close(): Promise<void>;
};
export class Session {
    /**
     * @param {import('./settings.js').Settings} settings
     * @param {Members} [members]
     */
    constructor(settings: import("./settings.js").Settings, members?: Members);
    /** Distinguishes the processes of an instance, which all have the same name. */
    process: string;
    cacheWriter: CacheWriter;
    cacheStates: CacheStates;
    /**
     * The flags of each application, target and cache.
     * @type {Map<string, import('./flags/flags.js').Flags>}
     */
    flags: Map<string, import("./flags/flags.js").Flags>;
    settings: import("./settings.js").Settings;
    logger: import("./settings.js").Logger;
    members: Members;
    /** @type {Feeds} */
    feeds: Feeds;
    /** @type {Reports} */
    reports: Reports;
    get isClosed(): boolean;
    /**
     * Sends a request of the program.
     * @param {import('./connection/members.js').Call} call
     */
    request(call: import("./connection/members.js").Call): Promise<import("./connection/answer.js").Answer>;
    /** @param {AnyFollower} follower */
    follow(follower: AnyFollower): void;
    /**
     * Follows a secret or the definitions of flags, and waits for the first content.
     * @param {AnyFollower} follower
     * @param {{ began: number, timeoutMs: number }} timing
     */
    awaitFirst(follower: AnyFollower, timing: {
        began: number;
        timeoutMs: number;
    }): Promise<void>;
    /**
     * Returns the number of a stream that has all changes before this call.
     * @param {AnyFollower} follower
     */
    refresh(follower: AnyFollower): number;
    /** @param {AnyFollower} follower */
    forget(follower: AnyFollower): void;
    /**
     * Closes a live map, a lease or the like with the client.
     * @param {Resource} resource
     */
    own(resource: Resource): void;
    /** @param {Resource} resource */
    release(resource: Resource): void;
    flush(): Promise<void>;
    close(): Promise<void>;
    #private;
}
/** A positive number of 63 bits, as text. */
export function randomId(): string;
import { CacheWriter } from "./live/cache-writer.js";
import { CacheStates } from "./live/cache-states.js";
import { Members } from "./connection/members.js";
import { Feeds } from "./live/feeds.js";
import { Reports } from "./live/reports.js";
