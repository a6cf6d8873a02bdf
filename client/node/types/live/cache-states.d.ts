export type Content = import("./follower.js").Content;
export type AnyFollower = import("./follower.js").Follower<any>;
export type OwnFile = import("./cache-owner.js").OwnFile;
/**
 * documents by their keys
 */
export type State = Map<string, Content>;
export type Cached = {
    follower: AnyFollower;
    file: OwnFile;
};
/** The states of the live values of a client, for each folder. */
export class CacheStates {
    /** @param {import('../session.js').Session} session */
    constructor(session: import("../session.js").Session);
    /** Starts to write the values that are current and committed. */
    keep(): void;
    /** Gives the values that are from the disk the contents of one state. */
    fit(): Promise<void>;
    #private;
}
/**
 * Takes a document out of all states. The others still belong together.
 * @param {OwnFile} document
 */
export function removeFromStates(document: OwnFile): Promise<void>;
