export type Bytes = import("./entry.js").Bytes;
export type LeaseOrId = import("./lease.js").Lease | string;
/**
 * Compares one field of a key's entry; `is` is `==` by default. The numbers of an absent key are zero, and no condition
 * on its value holds.
 */
export type Condition = {
    key: Bytes;
    is?: "==" | "!=" | "<" | ">";
} & ({
    value: Bytes;
} | {
    revision: number;
} | {
    createRevision: number;
} | {
    version: number;
});
export type Operation = {
    put: Bytes;
    value: Bytes;
    lease?: LeaseOrId;
} | {
    delete: Bytes;
} | {
    deletePrefix: Bytes;
} | {
    get: Bytes;
};
export type Transaction = {
    when?: readonly Condition[] | undefined;
    /**
     * run if all conditions hold
     */
    then?: readonly Operation[] | undefined;
    otherwise?: readonly Operation[] | undefined;
};
export type TransactionResult = {
    /**
     * whether all conditions held
     */
    succeeded: boolean;
    /**
     * that of the writes; without writes, that of the reads
     */
    revision: number;
    /**
     * one for each `get` that has run
     */
    entries: (import("./entry.js").Entry | undefined)[];
    /**
     * the number of deleted keys
     */
    deleted: number;
};
/**
 * @param {Bytes} key
 * @param {Bytes} value
 * @param {LeaseOrId} [lease]
 */
export function putOf(key: Bytes, value: Bytes, lease?: LeaseOrId): {
    key: string;
    value: string;
    lease: string | undefined;
};
/**
 * @param {Transaction} transaction
 * @returns {object}
 */
export function requestOf(transaction: Transaction): object;
/**
 * @param {any} json
 * @returns {TransactionResult}
 */
export function resultOf(json: any): TransactionResult;
