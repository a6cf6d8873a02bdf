export type AnyFollower = import("../live/follower.js").Follower<any>;
export type FakeContent = {
    /**
     * by `APPLICATION/DOCUMENT`
     */
    documents?: Record<string, unknown> | undefined;
    secrets?: Record<string, string | Buffer<ArrayBufferLike>> | undefined;
    flags?: Record<string, unknown> | undefined;
    keys?: Record<string, string | Buffer<ArrayBufferLike>> | undefined;
};
/**
 * A client for unit tests, which needs no cluster.
 *
 *     const client = new FakeClient({ documents: { 'checkout/limits': { max_items: 2 } } });
 *     await client.setDocument('checkout/limits', { max_items: 3 });
 *
 * Documents are parsed and checked as those of a cluster. They are the same in all environments. Keys are written with
 * `client.kv`; leases end only when they are closed.
 */
export class FakeClient extends Client {
    /** @param {FakeContent} [content] */
    constructor(content?: FakeContent);
    /**
     * Replaces a document, such as `checkout/limits`. The promise is resolved when the callbacks have returned.
     * @param {string} name
     * @param {unknown} value
     */
    setDocument(name: string, value: unknown): Promise<void>;
    /**
     * Replaces a secret. The promise is resolved when the callbacks have returned.
     * @param {string} name
     * @param {string | Buffer} value
     */
    setSecret(name: string, value: string | Buffer): Promise<void>;
    /**
     * Sets the value of a flag for everybody.
     * @param {string} name
     * @param {unknown} value
     */
    setFlag(name: string, value: unknown): void;
    /**
     * From now on, requests fail with this error, and live values are stale. Undefined ends this.
     * @param {import('../errors.js').MeridianError | undefined} error
     */
    failWith(error: import("../errors.js").MeridianError | undefined): void;
    #private;
}
import { Client } from "../client.js";
