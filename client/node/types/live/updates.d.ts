export type Content = import("./follower.js").Content;
export type AnyFollower = import("./follower.js").Follower<any>;
export type Update = {
    content?: import("./follower.js").Content | undefined;
    /**
     * to be checked, but not used yet
     */
    prepared?: import("./follower.js").Content | undefined;
    missing?: {
        revision: number;
        error: import("../errors.js").MeridianError;
    } | undefined;
    link?: import("./follower.js").Link | undefined;
};
/** @typedef {import('./follower.js').Content} Content */
/** @typedef {import('./follower.js').Follower<any>} AnyFollower */
/**
 * @typedef {object} Update
 * @property {Content} [content]
 * @property {Content} [prepared] to be checked, but not used yet
 * @property {{ revision: number, error: import('../errors.js').MeridianError }} [missing]
 * @property {import('./follower.js').Link} [link]
 */
export class Updates {
    /**
     * Updates that are added without an `await` between them are applied together.
     * @param {AnyFollower} follower
     * @param {Update} update
     */
    add(follower: AnyFollower, update: Update): void;
    #private;
}
