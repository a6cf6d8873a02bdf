export type Address = import("./address.js").Address;
export type AnyFollower = import("./follower.js").Follower<any>;
export class Feeds {
    /** @param {import('../session.js').Session} session */
    constructor(session: import("../session.js").Session);
    get followers(): import("./follower.js").Follower<any>[];
    /** @param {AnyFollower} follower */
    add(follower: AnyFollower): void;
    /** @param {AnyFollower} follower */
    remove(follower: AnyFollower): void;
    /**
     * Returns the number of a stream that has all changes before this call.
     * @param {AnyFollower} follower
     */
    refresh(follower: AnyFollower): number;
    /** Gives the secrets a stream without documents. */
    separateSecrets(): void;
    close(): Promise<void>;
    #private;
}
