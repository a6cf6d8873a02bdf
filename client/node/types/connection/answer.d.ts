export type Headers = import("node:http").IncomingHttpHeaders;
export type Answer = {
    status: number;
    headers: Headers;
    text: string;
    /**
     * when the attempt began that got this answer, by `performance.now`
     */
    sentAt: number;
};
/**
 * The error that an answer of Meridian describes.
 * @param {Answer} answer
 */
export function errorOfAnswer(answer: Answer): import("../errors.js").MeridianError;
/**
 * Whether a member or an agent has answered, and not a proxy. Agents before version 0.2 do not mark all answers.
 * @param {Answer} answer
 * @param {string} [field] one that the JSON of a successful answer has
 */
export function isFromMeridian({ status, headers, text }: Answer, field?: string): boolean;
/** @param {Headers} headers */
export function isMarked(headers: Headers): boolean;
/**
 * Undefined instead of the error of `JSON.parse`, which would contain a part of the text.
 * @param {string} text
 * @returns {any}
 */
export function jsonOf(text: string): any;
/**
 * How long a refusal asks to wait; zero for other answers.
 * @param {Answer} answer
 */
export function retryAfterMsOf({ status, headers }: Answer): number;
