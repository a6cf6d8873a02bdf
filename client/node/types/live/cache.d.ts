export type Entry = import("./cache-format.js").Entry;
/** The file of a document under the name of one tenant. */
export class CacheFile {
    /**
     * @param {string} folder
     * @param {string[]} identity
     * @param {string} [state] the id of a state, if the file has one in place of a document
     */
    constructor(folder: string, identity: string[], state?: string);
    get name(): string;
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
    /** @param {string} reason */
    error(reason: string): Error;
    #private;
}
/** The folder of the files, with their key and the records of their owners. */
export class CacheFolder {
    /** @param {string} given */
    constructor(given: string);
    given: string;
    /** The given folder, or the private one in it. */
    path: string;
    /** @param {boolean} creates */
    choose(creates: boolean): Promise<void>;
    records(): Promise<string[]>;
    /** The files of the states of all tenants. */
    statePaths(): Promise<string[]>;
    /** @param {string} name */
    addRecord(name: string): Promise<void>;
    key(): Promise<NonSharedBuffer | undefined>;
    createKey(): Promise<NonSharedBuffer>;
    #private;
}
