/** Lets such a member answer from its own data. */
export const ALLOW_STALE: {
    'Meridian-Allow-Stale': string;
};
export const CUT_OFF: "MEMBER_CUT_OFF";
/** @param {import('./answer.js').Headers} headers */
export function isFromCutOffMember(headers: import("./answer.js").Headers): boolean;
export function olderCopy(): MeridianError;
import { MeridianError } from "../errors.js";
