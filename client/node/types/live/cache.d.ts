export type Entry = import("./cache-format.js").Entry;
/** The cache file of a document. */
export class CacheFile {
    /**
     * @param {string} folder
     * @param {string[]} identity
     */
    constructor(folder: string, identity: string[]);
    /**
     * The entry, if there is one. Fails if the file cannot be used.
     * @returns {Promise<Entry | undefined>}
     */
    read(): Promise<Entry | undefined>;
    /**
     * Replaces the file. The promise is resolved when it is on the disk.
     * @param {Entry} entry
     */
    write(entry: Entry): Promise<void>;
    /** Removes the file, if there is one. */
    remove(): Promise<void>;
    #private;
}
