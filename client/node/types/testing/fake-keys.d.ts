export type Range = import("../keys/entry.js").Range;
export type Stored = {
    key: string;
    value?: string;
    mod_revision: number;
    [field: string]: unknown;
};
export type Event = {
    type?: string;
    kv: Stored;
    prev_kv?: Stored;
};
export class FakeKeys {
    /**
     * All writes of a request have one revision.
     * @param {string} method such as `kv/range`
     * @param {any} body
     * @returns {object}
     */
    answer(method: string, body: any): object;
    /**
     * Sends the results of a watch until the returned function is called.
     * @param {Range & { start_revision?: number, watch_id?: number, prev_kv?: boolean }} request
     * @param {(result: object) => void} send
     */
    watch(request: Range & {
        start_revision?: number;
        watch_id?: number;
        prev_kv?: boolean;
    }, send: (result: object) => void): () => boolean;
    #private;
}
