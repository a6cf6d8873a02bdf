/**
 * A function of the parsed JSON, or a schema of zod, valibot and other libraries (https://standardschema.dev). Both can
 * be asynchronous.
 */
export type Parser<T> = ((value: any) => T | PromiseLike<T>) | StandardSchema<T>;
export type StandardSchema<T> = {
    "~standard": {
        validate: (value: unknown) => SchemaResult<T> | Promise<SchemaResult<T>>;
        types?: {
            output: T;
        } | undefined;
    };
};
export type SchemaResult<T> = {
    value: T;
    issues?: undefined;
} | {
    issues: ReadonlyArray<SchemaIssue>;
};
export type SchemaIssue = {
    message: string;
    path?: ReadonlyArray<PropertyKey | {
        key: PropertyKey;
    }> | undefined;
};
/**
 * Fails for what is neither a function nor a schema, such as options in the place of the parser.
 * @param {any} parser
 */
export function checkParser(parser: any): void;
/**
 * Parses a document as the program's type. Masks instead of secrets are never accepted as values.
 * @template T
 * @param {{ text: string, masked: string[] }} content
 * @param {string} name the document, for errors
 * @param {Parser<T>} parser
 * @param {(value: T) => unknown} [check]
 * @param {(data: unknown) => void} [protect] gets the data that several readers will share
 * @returns {Promise<T>}
 */
export function parseDocument<T>({ text, masked: [masked] }: {
    text: string;
    masked: string[];
}, name: string, parser: Parser<T>, check?: (value: T) => unknown, protect?: (data: unknown) => void): Promise<T>;
