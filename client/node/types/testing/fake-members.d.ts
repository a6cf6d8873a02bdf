export class FakeMembers extends Members {
    /**
     * The texts of documents, by `APPLICATION/DOCUMENT`.
     * @type {Map<string, string>}
     */
    documents: Map<string, string>;
    /**
     * The JSON of secrets, by name.
     * @type {Map<string, { name: string, version: number, value: string }>}
     */
    secrets: Map<string, {
        name: string;
        version: number;
        value: string;
    }>;
    keys: FakeKeys;
    revision: number;
    /** @type {MeridianError | undefined} */
    failure: MeridianError | undefined;
    /** @param {MeridianError | undefined} error */
    failWith(error: MeridianError | undefined): void;
    /**
     * @override
     * @param {import('../connection/members.js').Call} call
     */
    override request({ path, body }: import("../connection/members.js").Call): Promise<{
        status: number;
        headers: {
            'meridian-revision': string;
        };
        text: string;
        sentAt: number;
    }>;
    #private;
}
/**
 * @template T
 * @param {string} name
 * @param {Map<string, T>} among
 */
export function find<T>(name: string, among: Map<string, T>): T & ({} | null);
import { Members } from "../connection/members.js";
import { FakeKeys } from "./fake-keys.js";
import { MeridianError } from "../errors.js";
