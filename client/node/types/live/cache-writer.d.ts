export type Content = import("./follower.js").Content;
export type AnyFollower = import("./follower.js").Follower<any>;
/** @typedef {import('./follower.js').Content} Content */
/** @typedef {import('./follower.js').Follower<any>} AnyFollower */
export class CacheWriter {
    /**
     * Of several contents of a value that wait, only the last one is written.
     * @param {AnyFollower} follower
     * @param {Content | undefined} content undefined removes the file
     */
    keep(follower: AnyFollower, content: Content | undefined): void;
    flush(): Promise<void>;
    #private;
}
