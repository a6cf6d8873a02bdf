export type Caller = {
    /**
     * what has changed
     */
    name: string;
    logger: import("./settings.js").Logger | undefined;
    onHanging: (trouble: MeridianError) => void;
};
/**
 * @typedef {object} Caller
 * @property {string} name what has changed
 * @property {import('./settings.js').Logger | undefined} logger
 * @property {(trouble: MeridianError) => void} onHanging
 */
/**
 * Calls a callback and logs its failure. The result is a promise only if that of the callback is one, so that
 * synchronous callbacks have run when `Live.setLocal` returns.
 * @param {() => any} callback
 * @param {Caller} caller
 * @returns {MeridianError | undefined | Promise<MeridianError | undefined>} the failure
 */
export function runCallback(callback: () => any, { name, logger, onHanging }: Caller): MeridianError | undefined | Promise<MeridianError | undefined>;
import { MeridianError } from "./errors.js";
