export type Entry = import("./cache-format.js").Entry;
/**
 * What a client knows about the files of a folder.
 */
export type Owner = {
    /**
     * the hashes of claim and endpoints
     */
    caller: string;
    /**
     * the tenants under which its files can be; if both have one, the first is newer
     */
    readable: string[];
    /**
     * if the owner is in doubt, the tenants whose files may be the client's
     */
    doubtful: string[];
    /**
     * the tenants of all files that a write or removal makes obsolete
     */
    replaced: string[];
    /**
     * the tenant under which files are written
     */
    written: string;
    needsRecord: boolean;
    /**
     * those from which its files can be, in hex; empty if unknown
     */
    clusters: Set<string>;
};
/** The cache file of a document, for the tenant of a client. */
export class OwnFile {
    /**
     * @param {Tenancy} tenancy
     * @param {string} folder
     * @param {string[]} place what distinguishes the file in the cache of a tenant
     * @param {string} [state] the id of a state, if the file has one in place of a document
     */
    constructor(tenancy: Tenancy, folder: string, place: string[], state?: string);
    folder: string;
    /** The key of the document in states. */
    key: string;
    /**
     * The file of a state in the same folder.
     * @param {string} id
     */
    ofState(id: string): OwnFile;
    /** The files of the states of all tenants. */
    statePaths(): Promise<string[]>;
    /** The files that the client can have for these states. */
    states(): Promise<OwnFile[]>;
    /** The entry, if there is one. Fails if the file cannot be used. */
    read(): Promise<import("./cache-format.js").Entry | undefined>;
    /**
     * Replaces the file. The promise is resolved when it is on the disk.
     * @param {Entry} entry
     */
    write(entry: Entry): Promise<void>;
    /** Removes the file, if there is one. */
    remove(): Promise<void>;
    #private;
}
/** What the settings of a client and the answers of members say about its tenant. */
export class Tenancy {
    /** @param {import('../settings.js').Settings} settings */
    constructor(settings: import("../settings.js").Settings);
    /** @param {import('../connection/answer.js').Headers} headers those of an answer */
    note(headers: import("../connection/answer.js").Headers): void;
    /**
     * @param {string[]} names those of the records of a folder
     * @returns {Owner}
     */
    owner(names: string[]): Owner;
    #private;
}
/** @param {string} text */
export function shortHash(text: string): string;
