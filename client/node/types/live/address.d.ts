export type Target = {
    environment: string;
    region: string;
    labels: Record<string, string>;
    committedOnly: boolean;
};
/**
 * `flags` are the definitions of flags, as members prepare them for SDKs.
 */
export type Address = {
    kind: "document" | "flags" | "secret";
    application: string;
    document: string;
    target: Target;
};
/** @typedef {{ environment: string, region: string, labels: Record<string, string>, committedOnly: boolean }} Target */
/**
 * `flags` are the definitions of flags, as members prepare them for SDKs.
 * @typedef {{ kind: 'document' | 'flags' | 'secret', application: string, document: string, target: Target }} Address
 */
/**
 * @param {string} name
 * @returns {Address}
 */
export function addressOfSecret(name: string): Address;
/**
 * What distinguishes its file in the cache of a tenant.
 * @param {Address} address
 */
export function cachePlace({ kind, application, document, target }: Address): string[];
/** @param {Address} address */
export function nameOf({ kind, application, document, target }: Address): string;
/**
 * The path of an operation of OFREP.
 * @param {Address} address
 * @param {string} operation
 */
export function ofrepPathOf({ application, target }: Address, operation: string): string;
/**
 * The path at which a document is read once.
 * @param {Address} address
 */
export function pathOf({ application, document, target }: Address): string;
/** @param {Target} target */
export function targetMessage({ environment, region, labels }: Target): {
    environment: string;
    region: string;
    labels: Record<string, string>;
};
