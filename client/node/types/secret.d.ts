/** A secret. Only its name and version are printed, also as JSON. */
export class Secret {
    /**
     * @param {string} name
     * @param {number} version
     * @param {Buffer} value
     */
    constructor(name: string, version: number, value: Buffer);
    name: string;
    version: number;
    get value(): Buffer<ArrayBufferLike>;
    /** The value as text. */
    text(): string;
    toString(): string;
    #private;
}
/**
 * The secret in the JSON of a member.
 * @param {{ name: string, version: number, value?: string }} fields
 */
export function secretOf({ name, version, value }: {
    name: string;
    version: number;
    value?: string;
}): Secret;
