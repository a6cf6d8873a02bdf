/**
 * The error for members that do not answer.
 * @param {string} message
 */
export function unavailable(message: string): MeridianError;
/**
 * The error that an answer of a member describes.
 * @param {number} status
 * @param {unknown} answer
 * @param {string} [retryAfter] the header of this name
 */
export function errorOfAnswer(status: number, answer: unknown, retryAfter?: string): MeridianError;
/** A request failed. `code` is stable; the text says what to do next and never contains values. */
export class MeridianError extends Error {
    /**
     * @param {string} message
     * @param {string} code
     * @param {number} [status] the HTTP status of the member's answer
     */
    constructor(message: string, code: string, status?: number);
    code: string;
    status: number;
    /** The time that a busy member asks to wait; zero after other errors. */
    retryAfterMs: number;
    /** Whether no member answered in time, or all were busy. */
    get isUnavailable(): boolean;
}
/**
 * The program rejected a document. `path` is where, such as `pool.max`; it is empty for the whole document. `reason` may contain a value
 * of the document, so be careful where you log it.
 */
export class InvalidDocument extends MeridianError {
    /**
     * @param {string} path
     * @param {string} reason
     * @param {string} [document]
     */
    constructor(path: string, reason: string, document?: string);
    path: string;
    /** A getter, because `console.log` prints the fields of errors. */
    get reason(): string;
    #private;
}
