export type Content = import("./follower.js").Content;
export type AnyFollower = import("./follower.js").Follower<any>;
/** @typedef {import('./follower.js').Content} Content */
/** @typedef {import('./follower.js').Follower<any>} AnyFollower */
export class CacheWriter {
    /**
     * @param {AnyFollower} follower
     * @param {Content | undefined} content undefined removes the file
     */
    keep(follower: AnyFollower, content: Content | undefined): void;
    /**
     * Of several writes with the same key that wait, only the last one is made.
     * @param {unknown} key
     * @param {() => Promise<void>} write it must not fail
     */
    add(key: unknown, write: () => Promise<void>): void;
    flush(): Promise<void>;
    #private;
}
