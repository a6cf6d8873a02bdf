export class CachedKeys {
    /**
     * @param {import('../session.js').Session} session
     * @param {string} folder
     * @param {import('./entry.js').Range} range
     * @param {{ entries: Map<string, Entry>, revision: number }} map
     */
    constructor(session: import("../session.js").Session, folder: string, { key, range_end: end }: import("./entry.js").Range, map: {
        entries: Map<string, Entry>;
        revision: number;
    });
    /**
     * Why the file was not used, or cannot be written.
     * @type {string | undefined}
     */
    trouble: string | undefined;
    read(): Promise<{
        entries: Map<string, Entry>;
        revision: number;
    } | undefined>;
    /** Writes the keys soon. */
    keep(delayMs?: number): void;
    flush(): Promise<void>;
    #private;
}
import { Entry } from "./entry.js";
